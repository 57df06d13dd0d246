# `make site` builds the site; `make docs` first regenerates its references and screenshots.
site_name: comd
site_dir: .build/site
use_directory_urls: false
hooks: [scripts/site_links.py]
validation: { omitted_files: warn, absolute_links: warn, unrecognized_links: warn, anchors: warn }
not_in_nav: |
  /repository/
  /log/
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
  - Overview: index.md
  - Installation: install.md
  - Tutorial: tutorial.md
  - Troubleshooting: troubleshooting.md
  - A student for a task:
      - tasks.md
      - verdict.md
      - classifier.md
      - onnx.md
      - pixels.md
      - Batch inference: predict.md
      - Swift: library.md
      - Python: python.md
      - serving.md
  - A labeled folder:
      - labeling.md
      - human-teacher.md
      - video.md
  - Competitive distillation:
      - Open-ended instructions: open-ended.md
      - judging.md
      - Active learning: selection.md
      - paper.md
  - Operations:
      - operations.md
      - training.md
      - GPUs: gpu.md
      - dashboard.md
      - reliability.md
      - security.md
  - Reference:
      - reference/commands.md
      - reference/settings.md
      - reference/python.md
      - models.md
      - endpoints.md
      - servers.md
      - agreement.md
      - data.md
      - glossary.md
      - repository/CHANGELOG.md
  - Results:
      - results.md
      - Benchmarks: repository/Benchmarks/RESULTS.md
      - log/README.md
  - Design:
      - repository/ARCHITECTURE.md
      - scheduling.md
      - generation.md
      - training-protocol.md
      - extending.md
      - adding-a-model.md
