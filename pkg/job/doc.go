// Package job parses and validates job files. It reports everything that is wrong with a file before any work is
// started.
//
// # Terms
//
//	job file    a YAML file that describes a job; docs/reference/job/fields.md lists its fields
//	override    a "path=value" argument of --set, which replaces one field of the file;
//	            a top-level "path: value" entry in the file has the same effect
//	problem     an error in a job file, with its line and column
//	catalogue   the list of layers, losses, data formats and so on that packages nn and dataset offer
//	short form  an abbreviation such as "adam: 0.01", which stands for "adam: {lr: 0.01}"
//	resolve     to fill in the settings that a job leaves open, which package prepare does;
//	            the result is a [Resolved] job, which never gets a default again
//	pin         to record the configuration and checksum of a pretrained model in the job
//
// # From text to plan
//
//	text --parse--> tree --override--> tree --decode--> Spec --CheckInput--> plan
//	                                     |
//	                                 Canonical: YAML again, overrides applied
//
// Spec.Normalized rewrites the tree so that jobs with equal settings have the same canonical text.
//
// Each node of the tree records its position in the file or in an override, so every later stage can report where a
// problem comes from. Decode does not stop at the first problem. It reports all problems, sorted by position.
//
// Schema describes the fields of a job file, and schema.Check validates files against that schema. Layers, losses,
// optimizers and formats are entries in the catalogues of packages nn and dataset, so adding one needs no change in
// this package.
//
// The package does no I/O: it only turns bytes into values. Package dataset checks whether the data files exist, and
// Spec.Explain adds line and column numbers to the errors of that check.
//
// # Cost
//
// Decoding takes about a millisecond. A file may have up to 128 KiB, 4000 lines and 32 levels of nesting. It may have
// up to 4 MiB if the excess is a list of layers in YAML flow style. Up to 100 problems are listed. Further problems are
// only counted, up to about 2000.
package job
