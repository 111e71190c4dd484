// Package resolve fills in the settings that a job file does not specify, and records the origin and the reason of
// each. No other package chooses a training setting, apart from the tasks (see package task), whose hooks this package
// calls. docs/reference/defaults.md gives an overview.
//
// # Terms
//
//   - A setting is open if the job does not specify it. A resolved job has no open settings left.
//   - An automatic job has "model: auto". Completing it chooses its columns, splits, layers and training.
//   - Pinning a job fixes the commit, checksum, configuration and options of each of its pretrained models. Package
//     pretrained later expands such a model to ordinary layers.
//   - The start model is the model file in start.weights, from which a job continues training.
//   - The fit is the preprocessing that is learned from the training data, such as vocabularies and scales.
//   - A plan adapts a job's batch size, optimizer and length to the cluster that its field scale describes. It is
//     not related to nn.Plan, which is the compiled network.
//
// # Stages
//
// The function stages lists all stages in their order. A stage takes the job so far, and returns it with more settings.
// Each changed setting is recorded with the stage's origin, and with the reason that its rule gave, or else the stage's
// general reason. [Settings] returns this record, and `lockstep validate --explain` prints it.
//
//	stages                       choose                             from
//	complete                     columns, splits, layers and        the task's hooks and the
//	                             training of an automatic job       training data
//	inherit, pin                 the start model's settings;        model files
//	                             commits, options, preprocessing
//	objective, size, optimizer,  the training of pretrained         the task's hooks and the
//	length, groups, calibrate    models                             dataset's manifests
//	muon, precision, edition,    Muon's settings, mixed precision,  networks that package prepare
//	plan                         the numerics, the plan for scale   builds for trial settings
//
// [Job] runs all stages. [Complete] and [Pin] run the early stages on the user's machine, which has the files from the
// Hugging Face Hub. When a coordinator runs those stages again, they find nothing left to do.
//
// # A job is resolved once
//
// Only today's defaults exist. A job that is resolved never runs the stages again (load.go), so a changed default cannot
// change its model. The result is in a normal form, so that equal settings have the same text (normal.go). A resolved
// job is written in three ways:
//
//   - job.Spec.Canonical is the text in model files, and therefore in hashes.
//   - job.Resolved.Text adds a comment that marks the job as resolved. Requests, the Raft log and checkpoints use it.
//   - job.Spec.File is for users. It has the fields "resolved" and "edition", and means the same to a YAML 1.1 parser.
//
// # Cost
//
// Complete reads the training data once, and Job reads all data once more. A plan builds up to a few hundred variants
// of the network, without their weights. Choosing the default precision runs each pretrained model once: see package
// mixedprobe.
package resolve
