# The table model of this benchmark, and of BenchmarkPredictTable in internal/workflow/serve.
name: table
data:
  format: csv
  train: table.csv
  target: label
  columns: {label: category, c0: category, c1: category, c2: category, c3: category, c4: category, c5: category, c6: category, c7: category}
model: [{dense: 256}, relu, {dense: 256}, relu, {dense: 2}]
loss: cross_entropy
optimizer: adam
epochs: 1
global_batch: 256
