version: "0.9"
# Written by `lockstep init`. `lockstep validate FILE` checks this job, `lockstep train FILE` trains it.
name: rows

# Paths are relative to this file.
data:
  format: table
  train: rows.csv
  target: "y"
  test: {fraction: 0.2}          # measured once, at the end
  validation: {fraction: 0.1}    # measured after every epoch, for early stopping or calibration
  columns:                       # number, category, date, list, id, text, image or ignore
    a: number                    # 0 to 100, mean 49.9
    b: number                    # 0 to 58, mean 29
    "y": number                    # -107 to 96, mean -5.02
  inputs:                        # what the model reads; to leave a column out, repeat `lockstep init … --force --set data.columns.NAME=ignore`
    numbers: [a, b]
  missing: median                # fills in inputs; rows without a target are skipped
  missing_indicator: true        # and flags what was filled in
  normalise: quantile            # the scaling of numbers
  unknown: zero                  # an unseen category does not stop a prediction

# `lockstep layers` explains each layer. The last takes its size from the target.
model:
  - {piecewise_linear: {bins: 4, dim: 8, from: numbers, name: numbers_vector}}
  - {ensemble: 8}
  - {dense: 256}
  - relu
  - {dropout: 0.2}
  - {dense: 256}
  - relu
  - {dropout: 0.2}
  - ensemble_head
loss: mse
metrics:
  - rmse
  - mae
  - r2

# Training. The model is bit-identical on 1 to `lanes` workers.
optimizer: {adamw: {ema: 0.97, lr: 0.005, weight_decay: 0.1}}
global_batch: 32
lanes: 4
epochs: 60

# warmup is in steps, and at most the fraction max_warmup of the job
schedule: {cosine: {max_warmup: 0.2, warmup: 21}}
early_stop: {patience: 20}
checkpoint: {every: 500}
