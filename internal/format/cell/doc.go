// Package cell reads the cells of tables, for every task and for predictions: numbers, times, categories
// and missing values, as people, programs and spreadsheets write them. It reads what is beyond doubt, and
// reports what is not. The typed values of binary tables are written as fields first, so that a table
// reads the same in every file format.
//
// # Terms
//
//	field      the text of a cell
//	notation   how a column writes its numbers: 1,234.5 or 1.234,5
//	unit       what stands beside every number of a column: %, €, kg, …
//	quantity   a number with a unit other than a currency sign or percent, a time of day, or a duration
//	guess      a reading that each field allows, but that the whole column may refute: Br01 as money, 24-Jan as 2024
//
// One field may have two meanings, as 3.527 and 01/02/2024 have. So Numbers and Times each read one
// column, whose other fields settle that. A guess gets a Verdict. The names of months and currencies come from the Unicode CLDR,
// by way of locales.py.
package cell
