// Package runs records training runs. Each run is a folder of plain files that people and other programs can read:
//
//	digits-20261219-183301/
//	  run.json    job, settings, machine, result
//	  job.yaml    the job file with its overrides applied
//	  epochs.json loss and metrics of each epoch
//	  about.json  the network, layer by layer, and what is in the data
//	  examination.json   how the model behaves on the test data
//	  steps.csv   loss, metrics, learning rate and throughput, step by step
//	  events.out.tfevents.…   the same for TensorBoard
//	  model.safetensors  the model of a local training
//	  lock        locked while the run is recorded
//
// An Index lists the runs, and caches what it has read in a bbolt file beside the folders.
//
// A Recorder writes a run while it is training. It replaces files atomically, so that a reader never sees a partial
// file. Only the TensorBoard events are appended. A run stores at most MaxSteps steps, so a longer run keeps only every
// second step, or every fourth, and so on.
package runs
