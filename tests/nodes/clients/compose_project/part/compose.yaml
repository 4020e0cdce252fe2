# It has its own variables.
services:
  part: {image: "a:${OWN}${PLAIN}", volumes: [./x:/x], environment: [OWN]}
