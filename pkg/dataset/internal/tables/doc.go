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
package tables
