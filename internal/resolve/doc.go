// Package resolve decides what a job gets where it leaves settings open, and records why. No other package chooses a
// setting of training, apart from the tasks, whose hooks it calls. docs/reference/defaults.md states the rules.
//
// # Stages
//
// The function stages lists all of them in their order. A stage takes the job so far, and returns it with more
// settings. What it has changed gets the stage's origin, and the reason that its rule has given, or else that of
// the stage. [Settings] returns those.
//
// [Job] runs all stages. [Complete] and [Pin] run the early ones on the user's machine, which has the hub's
// files; a coordinator finds nothing left to do in those.
//
// # Versions
//
// The result depends only on the job, its files and its version, whose table is in package defaults. [Text] and [File]
// state that version. unmarked.go has the only guess at jobs and searches that do not. From version 0.9 on, the result
// is in normal form: see normal.go.
//
// # Cost
//
// Complete reads the training data once, and Job reads all data once more. A plan fits some dozens of variants of
// the network, without their weights. The default precision runs each pretrained model once: see package mixedprobe.
package resolve
