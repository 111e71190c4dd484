# The site that docs/site.sh builds. Paths of pages begin at the root of the repository: see hooks.py.
site_name: lockstep
docs_dir: static
site_dir: ../../dist/site
use_directory_urls: false
hooks: [hooks.py]
extra_css: [site.css]
extra_javascript: [search.js]

theme:
  name: material
  font: false # the site loads nothing from other hosts
  features: [navigation.tabs, navigation.sections, navigation.footer, search.highlight]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default}
    - {media: "(prefers-color-scheme: dark)", scheme: slate}

plugins:
  - search:
      separator: '[\s\-.,;:=/()\[\]]+'
      fields: {title: {boost: 2.0}} # by default, half of a flag's name in a heading outranks all of it in the text

markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}} # the anchors of GitHub

validation: {omitted_files: warn, absolute_links: warn, unrecognized_links: warn, anchors: warn}

not_in_nav: |
  /examples/*/data/
  /python/

nav:
  - Start:
      - README.md
      - docs/README.md
      - docs/start/install.md
      - docs/start/quickstart.md
      - docs/start/troubleshooting.md
      - docs/start/glossary.md
  - Train:
      - docs/train/tables.md
      - docs/train/images.md
      - docs/train/text.md
      - docs/train/language-models.md
      - docs/train/embeddings.md
      - docs/train/forecasts.md
      - docs/train/recommendations.md
      - docs/train/anomalies.md
      - docs/train/pytorch.md
      - docs/train/job-files.md
      - docs/train/tuning.md
  - Use a model:
      - docs/use/predict.md
      - docs/use/serve.md
      - docs/use/export.md
      - docs/use/web-ui.md
      - docs/use/python.md
      - docs/use/go.md
  - Clusters:
      - docs/clusters/run.md
      - docs/clusters/standing-cluster.md
      - docs/clusters/users.md
      - docs/clusters/jobs.md
      - docs/clusters/scaling.md
      - docs/clusters/backups.md
      - docs/clusters/upgrading.md
  - Concepts:
      - docs/concepts/determinism.md
      - docs/concepts/failures.md
      - docs/concepts/scheduling.md
      - docs/concepts/storage.md
      - docs/concepts/precision.md
      - docs/concepts/versions.md
  - Reference:
      - docs/reference/commands.md
      - docs/reference/data.md
      - docs/reference/tasks.md
      - docs/reference/defaults.md
      - docs/reference/serving-and-export.md
      - docs/reference/pytorch-support.md
      - docs/reference/clusters.md
      - docs/reference/nodes-and-files.md
      - docs/reference/api.md
      - docs/reference/metrics.md
      - Job files:
          - docs/reference/job/README.md
          - docs/reference/job/example-jobs.md
          - docs/reference/job/syntax.md
          - docs/reference/job/fields.md
          - docs/reference/job/formats.md
          - docs/reference/job/augment.md
          - docs/reference/job/model.md
          - docs/reference/job/layers.md
          - docs/reference/job/loss.md
          - docs/reference/job/evaluation.md
          - docs/reference/job/optimizer.md
          - docs/reference/job/schedule.md
          - docs/reference/job/recipe.md
  - Examples: [examples/README.md, examples/*/README.md]
  - Benchmarks:
      - Results:
          - bench/results/README.md
          - bench/results/one-machine.md
          - bench/results/mixed-precision.md
          - bench/results/images.md
          - bench/results/default-models.md
          - bench/results/text-heads.md
          - bench/results/groups.md
          - bench/results/multi-label.md
          - bench/results/serving.md
          - bench/results/recovery.md
          - bench/results/cluster-scaling.md
          - bench/results/plans.md
      - Machines: [bench/results/large-train/*.md]
      - Methods: [bench/README.md, bench/*/README.md]
  - Project:
      - Development: [CONTRIBUTING.md, ARCHITECTURE.md, docs/development/*.md, docs/packages.md, python/ARCHITECTURE.md]
      - Changes: CHANGELOG.md
