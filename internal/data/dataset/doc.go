// Package dataset reads data files, encodes their records, and loads them as batches.
//
// # Terms
//
//	format    how files hold records: csv, table, series, interactions, images,
//	          idx, text, language, tagged or arrays
//	split     the training, validation or test records
//	fit       the preprocessing that is learned from the training split: means, standard
//	          deviations, categories and classes. It is applied unchanged to other records
//	column    one stored part of every record (shard.Plane): an input, a target or a mask
//	table     the encoded columns of all records of a split
//	shard     consecutive records of a table, stored as one file and named by its SHA-256
//	manifest  the description of a split: its fit, its columns and the checksums of its shards
//	lane      one of the fixed slices into which a job divides every global batch
//
// # Formats
//
// Each kind of data has a package of its own in internal/data/dataset/internal: tables, series, images, idx, text,
// language, tagged, interactions and arrays. Such a package parses files into named values, and passes each value to
// the encoder for its feature type, which turns it into numbers.
//
// These packages build on package core, which depends on none of them. Package dataset lists the formats. It prepares
// and loads all of them through the functions of a core.Reader, and a format customizes the shared steps through its
// core.Hooks. To add a format, write such a package and add it to the function formats in spec.go.
//
// The types that users need, such as the options CSV, have aliases in this package. To see the fields of such a type,
// ask `go doc` for the original, as in `go doc ./internal/data/dataset/internal/tables CSV`.
//
// The formats share these internal packages:
//
//	core        errors, splits, records, and the interface and hooks of a format
//	datafile    opens files, folders and archives, and handles compression and text encodings
//	tablefile   reads the rows of tables, and parses each table only once
//	sums        finds the rows of a table that are totals of other rows
//	timeaxis    orders the rows of a table in time
//	partition   assigns each record to a split
//	encoder     encodes numbers, categories, dates, lists, ids and text
//	recordstore holds encoded records as tables and shards, also with columns of variable length
//	imagecache  finds images that an earlier run has already decoded
//	augment     applies random changes to batches
//	stats       computes the column statistics and sketches for the Summary
//
// Profile infers the types of a table's columns, using package profile.
//
// # From files to batches
//
// Build prepares a dataset on the machine where the job is submitted. It reads and checks every record, learns the fit,
// and returns the manifests. Inspect does the same, and also returns a Summary of the data with warnings. Images are
// decoded and texts are tokenized on all cores, and also on other machines if the context carries a pool of them
// (internal/data/offload). The result is the same however that work is divided.
//
// OpenShards opens a Set from a manifest and a source of shards, without the data files. Open takes the shards from a
// cache directory if it can, and otherwise reads the data files again with the manifest's fit. A Loader then asks the
// sampler of pkg/shard which records come next, and reads and decodes them in the background. The sampler shuffles
// records within windows of a few shards, and a Loader keeps open only the shards of its lanes' current windows.
//
// The checksums in a manifest cover the encoded records and not the data files, so a compressed copy of a file has the
// same manifest. Each shard is verified before any of its records is used.
//
// To apply a trained model, read the records as a Stream instead. A Stream yields one record at a time, with its
// location in the file, and continues after an invalid record. Values creates a Stream from records that are Go values.
//
// # Augmentation
//
// After Set.Augment, a Loader applies random changes to the records of each batch that it reads. The table, its
// checksums and the fit always describe the unchanged records. Each random number comes from internal/numerics/philox,
// as a function of (seed, index of the augmentation, epoch, step, lane, row within the lane), and the arithmetic is
// bit-identical on every machine. The augmented records of a lane therefore do not depend on which worker loads it.
//
// # Caching
//
// If Decoding.Cache is set, intermediate results are stored in that directory (internal/storage/datacache). The key of
// a result consists of the names and contents of the data files, the build of the program, and the following:
//
//	parsed cells of a table            the file's dialect: separator, encoding, …
//	inferred types, the fit            the data section of the job
//	manifests and summary              the data section, and the fit as adapted to the start weights
//	location of each decoded image     the size and the filters of the images
//	shards                             nothing else, because they are named by their checksums
//
// Running the same job again therefore parses nothing. A job with another split, fold or normalization only has to
// encode the records again.
//
// # Cost
//
// While a table is being built, it stays in memory up to 64 MiB, and moves to temporary files beyond that. A Set of at
// most that size stays in memory too. Memory use is bounded by this limit, by the loaders' batches, and by the state of
// the fit, which grows with the number of distinct words but not with the number of records.
//
// Preparing a dataset takes time proportional to the size of its files. For measurements, see
// bench/results/one-machine.md.
package dataset
