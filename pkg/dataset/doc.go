// Package dataset turns data files into batches: formats -> records -> batches.
//
// # Terms
//
//	format   how files hold records: idx, csv, images, language, series, text
//	split    the training or the test records
//	fit      what is learned from the training split before training: means,
//	         deviations, categories, classes. It is applied unchanged to the rest
//	column   one stored part of every record (shard.Plane): an input, a target or a mask
//	table    the columns of all records of a split
//
// # Readers and encoders
//
// A reader turns files into named values; an encoder for each type of feature turns the values
// into numbers. The formats of this package connect them. The machinery is in internal:
//
//	source      files, gzip, text encodings, folders and archives
//	tabular     CSV and JSON rows; timeseries orders them in time
//	partition   which record belongs to which split
//	encoder     number, category, date, list, id, text and image; the Tokenizer interface
//	store       tables in memory and in the cache, with columns of variable length
//	augment     random changes to batches
//	stats       column statistics and sketches for the Summary
//
// Profile infers the types of the columns of a table, with package profile.
//
// # From files to batches
//
// Build reads everything once, checks it, fits and makes the manifests. It runs
// where a job is submitted. Inspect is Build that also returns a Summary of what it
// read, with warnings. Open runs on each worker: it makes the same table readable
// at random from the manifest's fit, without looking at the whole again
// where the files allow that. A Loader then asks the sampler of pkg/shard which
// records come next, reads and decodes them ahead of use.
//
// The checksums of a manifest are over the records as the table holds them, not
// over the files: a compressed copy of a file is the same dataset. A shard's
// checksum is verified when one of its records is first read.
//
// To apply a model, records are read as a Stream instead: one after the other, each with
// its place in the file. A bad one does not stop the others. Values makes a Stream of
// records that are Go values.
//
// # Augmentation
//
// A Set with Augment varies its records while a Loader makes batches of them, ahead
// of their use: the table, its checksums and the fit are those of the records as
// they are. What is random in it is drawn by internal/base/philox for (seed, number of
// the augmentation, epoch, step, lane, row of the lane), with arithmetic that is
// the same on every machine. So a lane's records do not depend on who loads it.
//
// # Where tables live
//
// An uncompressed IDX file is a table as it lies there: a worker reads only the
// records of its lanes. Compressed files and those of the other formats have to be
// read from their beginning, so they are turned into a table once: in memory if the
// tables of a split take at most 64 MiB, else in files of the cache directory,
// which later runs use again, and Tidy bounds. From then on, too, only the records
// of the worker's lanes are read. With Decoding.Cache, all tables of images lie in that
// directory instead, where Build and Open of any process find them.
// Memory is bounded by that limit, the batches of
// the loaders, and what a fit remembers (words, not records).
//
// # Cost
//
// Decoding a record of 784 pixels takes about a microsecond on one core; reading a
// CSV file about a second for 100 MB. Shifting, mirroring and mixing images cost one
// or two nanoseconds a number, resampling and colors some ten, noise some forty.
package dataset
