# `make site` builds the site; `make docs` first regenerates its references and screenshots.
site_name: comd
site_dir: .build/site
use_directory_urls: false
hooks: [scripts/site_links.py]
validation: { omitted_files: warn, absolute_links: warn, unrecognized_links: warn, anchors: warn }
not_in_nav: |
  /repository/
theme:
  name: material
  font: false
  features: [content.code.copy, navigation.sections, navigation.footer]
  palette:
    - { media: "(prefers-color-scheme: light)", scheme: default }
    - { media: "(prefers-color-scheme: dark)", scheme: slate }
markdown_extensions:
  - pymdownx.superfences
  - toc: { permalink: true }
plugins:
  - search
  - mkdocstrings:
      handlers:
        python:
          paths: [python]
          options: { show_source: false, show_root_toc_entry: false, members_order: source }
nav:
  - Getting started:
      - Overview: index.md
      - Installation: install.md
      - Tutorial: tutorial.md
      - Troubleshooting: troubleshooting.md
  - Guides:
      - Alt text and conversations: alt-text.md
      - Open-ended distillation: open-ended.md
      - A student for one task: tasks.md
      - Labeling: labeling.md
      - Using a student: predict.md
      - Python and Swift: python.md
  - Models and data:
      - Models: models.md
      - Endpoints: endpoints.md
      - GPUs: gpu.md
      - Data: data.md
  - Clusters:
      - Running a cluster: operations.md
      - Training settings: training.md
      - Security: security.md
  - Reference:
      - Commands: reference/commands.md
      - Settings: reference/settings.md
      - Python: reference/python.md
      - Limits: limits.md
      - Changelog: repository/CHANGELOG.md
  - Background:
      - The paper: paper.md
      - Results: results.md
  - Development:
      - Architecture: repository/ARCHITECTURE.md
      - Contributing: repository/CONTRIBUTING.md
      - Extending comd: extending.md
