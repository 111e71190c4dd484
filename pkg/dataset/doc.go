// Package dataset turns data files into batches: formats -> records -> batches.
//
// # Terms
//
//	format   how files hold records: csv, table, series, interactions, images,
//	         idx, text, language, tagged, arrays
//	split    the training, validation or test records
//	fit      what is learned from the training split before training: means,
//	         deviations, categories, classes. It is applied unchanged to the rest
//	column   one stored part of every record (shard.Plane): an input, a target or a mask
//	table    the columns of all records of a split
//	shard    a run of records of a table, stored as one file and named by its SHA-256
//
// # Readers and encoders
//
// A reader turns files into named values; an encoder for each type of feature turns the values
// into numbers. Each kind of data connects them in a package of its own in internal: tables, series,
// images, idx, text, language, tagged, interactions and arrays. Their options, such as CSV, have aliases here; `go doc` shows the
// fields under the aliased name, as in `go doc ./pkg/dataset/internal/tables CSV`. The kinds share:
//
//	core        errors, splits, records, and the interface and hooks of a kind
//	datafile    files, gzip, text encodings, folders and archives
//	tablefile   the rows of tables, parsed once; sums finds their totals, and timeaxis orders them in time
//	partition   which record belongs to which split
//	encoder     number, category, date, list, id and text; the Tokenizer interface
//	recordstore tables and their shards, with columns of variable length
//	corpus      documents and conversations as token sequences
//	imagecache  decoded images of an earlier preparation
//	augment     random changes to batches
//	stats       column statistics and sketches for the Summary
//
// Profile infers the types of the columns of a table, with package profile.
//
// # From files to batches
//
// Build prepares a dataset: it reads and checks everything, fits, and makes the manifests. It runs
// where a job is submitted. Inspect is Build that also returns a Summary of what it read, with
// warnings. Images are decoded and texts tokenized on all cores, and on other machines if the
// context has a pool (internal/input/offload); the result does not depend on either.
//
// OpenShards makes a Set of a manifest and a source of its shards, without the data files. Open
// takes the shards from a cache directory, or else reads the files again with the manifest's fit.
// A Loader then asks the sampler of pkg/shard which records come next, and reads and decodes them
// ahead of use. It holds open only the shards of its lanes' present shuffle windows.
//
// The checksums of a manifest are over the records as the table holds them, not
// over the files: a compressed copy of a file has the same manifest. A shard is
// verified before any of its records is used.
//
// To apply a model, records are read as a Stream instead: one after the other, each with
// its place in the file. A bad one does not stop the others. Values makes a Stream of
// records that are Go values.
//
// # Augmentation
//
// A Set with Augment varies its records while a Loader makes batches of them, ahead
// of their use: the table, its checksums and the fit are those of the records as
// they are. What is random in it is drawn by internal/numerics/philox for (seed, number of
// the augmentation, epoch, step, lane, row of the lane), with arithmetic that is
// the same on every machine. So a lane's records do not depend on who loads it.
//
// # Reuse
//
// With Decoding.Cache (internal/storage/datacache), each of these results is stored, and found by the
// names and contents of the data files, the build, and
//
//	parsed cells of a table            how it is written: separator, encoding, …
//	inferred types, the fit            the data section of the job
//	manifests and summary              the same, and what start weights make of the fit
//	where each decoded image is        the size and filters of the images
//	shards                             nothing else: their checksums are their names
//
// So the same job parses nothing, and another split, fold or normalization only encodes again.
//
// While a table is made, it is in memory if it takes at most 64 MiB, and otherwise in temporary files.
// A Set of at most that size stays in memory too. Memory is bounded by that limit, the batches of
// the loaders, and what a fit remembers (words, not records).
//
// # Cost
//
// Preparing takes time in proportion to the size of the files. bench/results/table-start.md
// and datasets.md have measurements.
package dataset
