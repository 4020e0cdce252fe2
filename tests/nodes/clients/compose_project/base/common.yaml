# Its paths start in its own folder.
services:
  base: {build: ., labels: [a, b=c]}
  web: {extends: base, volumes: [./base:/base], labels: {b: d}}
