// Package tables reads formats csv and table, where each row is a record. It fits an encoder to each
// column, lays out inputs and targets, and warns of suspicious columns. Package tablefile parses the files.
// Package series encodes its rows with a RowEncoder too.
package tables
