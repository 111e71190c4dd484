// Package tables implements the data formats csv and table, in which each row of a table is one record. Package
// tablefile parses the files, and this package turns their fields into the numbers that a model reads.
//
// A table is read in several passes:
//
//   - Profiling infers the column types that the job leaves open. A review then tests the doubtful columns against the
//     targets, to find identifiers that are useful, inputs that leak a target, and inputs that a model would only memorize.
//   - Fitting learns an encoder for each column from the training rows, such as the mean and scale of a number or the
//     list of categories. The result is called the fit, and is stored in the manifest.
//   - Encoding applies the fit to the rows of each split. A RowEncoder writes each row into planes, which are the
//     byte columns that shards store: one for each input, followed by those for the targets and the weight.
//
// Encoding also collects statistics, from which the package warns about suspicious columns. "New records" are the
// unlabeled rows that a trained model is asked to predict. Package series encodes its rows with a RowEncoder too.
//
// The columns of new records are matched by name. A name may differ from training in case, spaces and underscores, as
// long as only one column matches. A table without a header must have the columns of the training file, with or without
// the target. The job's encoding and data.decimal do not always carry over to a new file: the encoding applies only if
// the file is neither UTF-8 nor UTF-16, and data.decimal only if the file has the training file's column separator. A
// category that matches a known one except for case and spaces is read as the known category, with a warning. A row of
// empty cells is a record whose values are all missing, and so is an empty line in a table with one column.
//
// An unknown word in a text gets the token id 1. The manifest records which JSON keys had missing values if the job has
// version 6 of the data rules, which is chosen automatically for JSON with optional keys, or if it sets
// missing_indicator.
package tables
