// Package job reads job files, and reports everything that is wrong with them before
// anything is started.
//
// # Terms
//
//	job file   a YAML file that describes a job; docs/reference/job-spec.md lists its fields
//	override   "path=value", as given to --set; replaces a field of the file, as a top-level "path: value" does
//	problem    an error in a job file, with its line and column
//	catalogue  the layers, losses, formats, … that packages nn and dataset offer
//
// # From text to plan
//
//	text --parse--> tree --override--> tree --decode--> Spec --CheckInput--> plan
//	                                     |
//	                                 Canonical: YAML again, overrides applied
//
// Spec.Normalized rewrites the tree, so that equal settings have one canonical text.
//
// Each node of the tree knows its place in the file or in an override, so every later
// stage can report where a problem comes from. Decode does not stop at the first
// problem: it reports all of them, sorted by place.
//
// Schema describes the fields of a job file, and nn.Check checks files against it.
// Layers, losses, optimizers and formats are entries of the catalogues of packages nn
// and dataset. A new entry there needs no change here.
//
// The package is pure: it turns bytes into values and reads no files. Package dataset
// finds out whether the data files exist; Spec.Explain adds line and column to its errors.
//
// # Cost
//
// Decoding takes about a millisecond. A file may have up to 128 KiB, 4000 lines and 32
// levels of nesting, or 4 MiB if the rest is a list of layers in flow style. Up to 100
// problems are listed; further ones are counted, up to about 2000.
package job
