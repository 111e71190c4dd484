// Package textfile reads text and tables as people, Windows and spreadsheets save
// them. It reads right what is beyond doubt, and reports what is not.
//
// # Terms
//
//	encoding   how bytes stand for characters: utf-8, utf-16, windows-1252, …
//	row        the fields of one record of a table; with quotes it may take several lines
//
// # How much is read
//
// Text decides about the encoding at the first character that is not ASCII. If that is
// not UTF-8, the file is read once more to tell windows-1252 from other encodings. All
// else is decided while the rows go by, so a plain table is read once.
package textfile
