// Package runs records training runs: a folder for each, which people and other programs
// can read.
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
// A Recorder writes a run while it goes on. Files are replaced whole, so that a reader never
// sees half of one; the events of TensorBoard are appended. A run has at most MaxSteps steps:
// of a longer one every second, fourth, … is kept.
package runs
