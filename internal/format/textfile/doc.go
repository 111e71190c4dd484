// Package textfile reads text files and text tables (CSV, JSON and JSON Lines) as people, Windows and spreadsheets save
// them. It accepts what is unambiguous, and reports what is not.
//
// # Terms
//
//	encoding   the character encoding of a file: utf-8, utf-16, windows-1252, …
//	row        the fields of one record of a table; a row with quoted fields may span several lines
//
// # Cost
//
// [Text] detects the encoding at the first non-ASCII character. If that character is not valid UTF-8, the file is read
// a second time, to distinguish windows-1252 from other encodings. Everything else is decided while the rows are
// streamed, so an ordinary CSV file is read only once.
package textfile
