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
      - Overview: index.md
      - STATUS.md
  - Tutorial: [tutorial/README.md, tutorial/*.md]
  - Guides:
      - Services:
          [guides/deploy-compose.md, guides/recipes.md, guides/update.md, guides/ci.md, guides/staging.md, guides/one-off.md,
           guides/schedule.md, guides/placement-groups.md, guides/clustered-program.md]
      - Networks: [guides/https.md, guides/protect-a-page.md, guides/behind-cloudflare.md, guides/home-network.md]
      - Data: [guides/database.md, guides/upgrade-postgres.md, guides/back-up.md, guides/move-a-volume.md, guides/standby.md]
      - Security: [guides/secrets-in-git.md, guides/rotate-a-password.md]
      - Machines: [guides/machines.md, guides/install.md]
      - Monitoring: [guides/monitor.md, guides/notifications.md, guides/why-does-it-fail.md, guides/old-log.md]
      - Failures: [guides/unattended.md, guides/replace-a-manager.md, guides/restore-a-snapshot.md]
      - Moving to skep: [guides/from-swarm.md, guides/from-traefik.md]
      - guides/*.md
  - Concepts: [concepts/services.md, concepts/networks.md, concepts/volumes.md, concepts/security.md, concepts/*.md]
  - Reference:
      - Services: [reference/compose.md, reference/deploys.md, reference/semantics.md, reference/images.md, reference/containers.md]
      - Networks: [reference/networks.md, reference/addresses.md, reference/https.md]
      - Data: [reference/volumes.md, reference/backups.md, reference/standby.md, reference/cluster-volumes.md]
      - Security: [reference/secrets.md, reference/access.md, reference/security.md]
      - Machines: [reference/machines.md, reference/ports-and-files.md, reference/compatibility.md, reference/formats.md]
      - Monitoring:
          [reference/status-checks.md, reference/notifications.md, reference/page.md, reference/logs.md, reference/history.md,
           reference/metrics.md]
      - Failures: [reference/disk-failures.md]
      - Moving to skep: [reference/swarm.md]
      - Extending skep: [reference/plugins.md, reference/api.md]
      - General:
          - Commands:
              - All commands: reference/commands/README.md
              - reference/commands/skepd.md
              - reference/commands/*.md
          - reference/labels.md
          - reference/compose-keys.md
          - reference/configuration.md
          - reference/*.md
  - Drivers: [drivers/README.md, drivers/network.md, drivers/balancer.md, drivers/block.md, drivers/lifecycle.md, drivers/*.md]
  - Internals:
      - internals/architecture.md
      - internals/*.md
