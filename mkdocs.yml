# The manual as a site: `./dev docs` builds and serves it. It must work with the mkdocs-material of Debian 12 and 13.
site_name: skep
site_dir: out/site
dev_addr: 127.0.0.1:8000
strict: true
hooks: [tools/docs/hooks.py]
extra_css: [manual.css]
extra_javascript: [search.js]
extra: {generator: false}

theme:
  name: material
  custom_dir: tools/docs/theme
  font: false  # or the pages would load fonts from Google
  logo: icon.svg
  favicon: icon.svg
  features: [navigation.tabs, navigation.footer, content.code.copy]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default, toggle: {icon: material/weather-night, name: Dark colours}}
    - {media: "(prefers-color-scheme: dark)", scheme: slate, toggle: {icon: material/weather-sunny, name: Light colours}}

plugins:
  - search: {separator: '[\s\-,:=/()\[\]]+'}

markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}  # the anchors of a repository's browser

# A pattern stands for those of its pages that aren't named above it.
nav:
  - Home:
      - What skep is: index.md
      - STATUS.md
  - Tutorial: [tutorial/README.md, tutorial/*.md]
  - Guides:
      - guides/deploy-compose.md
      - guides/one-off.md
      - guides/ci.md
      - guides/secrets-in-git.md
      - guides/https.md
      - guides/protect-a-page.md
      - guides/behind-cloudflare.md
      - guides/home-network.md
      - guides/from-traefik.md
      - guides/update.md
      - guides/why-does-it-fail.md
      - guides/old-log.md
      - guides/database.md
      - guides/upgrade-postgres.md
      - guides/rotate-a-password.md
      - guides/staging.md
      - guides/clustered-program.md
      - guides/placement-groups.md
      - guides/schedule.md
      - guides/recipes.md
      - guides/machines.md
      - guides/install.md
      - guides/notifications.md
      - guides/monitor.md
      - guides/back-up.md
      - guides/standby.md
      - guides/unattended.md
      - guides/move-a-volume.md
      - guides/replace-a-manager.md
      - guides/restore-a-snapshot.md
      - guides/*.md
  - Concepts: [concepts/services.md, concepts/failures.md, concepts/networks.md, concepts/volumes.md, concepts/*.md]
  - Reference:
      - Overview: reference/README.md
      - Commands:
          - All commands: reference/commands/README.md
          - reference/commands/skepd.md
          - reference/commands/*.md
      - reference/semantics.md
      - reference/configuration.md
      - reference/labels.md
      - reference/compose-keys.md
      - reference/ports-and-files.md
      - Applications:
          [reference/compose.md, reference/deploys.md, reference/stacks.md, reference/secrets.md, reference/registries.md, reference/images.md,
           reference/run.md, reference/containers.md]
      - Networks: [reference/networks.md, reference/addresses.md, reference/https.md, reference/https-rules.md, reference/https-proxy.md, reference/node-networks.md, reference/macvlan.md]
      - Storage:
          [reference/volumes.md, reference/backups.md, reference/cluster-backups.md, reference/standby.md, reference/cluster-volumes.md, reference/ceph.md, reference/csi.md,
           reference/volume-plugins.md]
      - Monitoring: [reference/status-checks.md, reference/notifications.md, reference/logs.md, reference/metrics.md, reference/page.md]
      - Access and security: [reference/access.md, reference/api.md, reference/security.md]
      - Installation: [reference/machine.md, reference/archive.md]
      - reference/*.md
  - Drivers: [drivers/README.md, drivers/network.md, drivers/balancer.md, drivers/block.md, drivers/lifecycle.md, drivers/*.md]
  - Internals:
      - internals/architecture.md
      - internals/*.md
      - Decision records: [internals/decisions/README.md, internals/decisions/*.md]
