// Package cell parses the cells of tables, for both training and prediction. It reads numbers, times, categories and
// missing values as people, programs and spreadsheets write them. It accepts what is unambiguous, and reports what is
// not. The typed values of binary tables are first converted to text, so that a table is read the same way in every
// file format.
//
// # Terms
//
//	field      the text of a cell
//	notation   how a column writes its numbers: 1,234.5 or 1.234,5
//	unit       the symbol beside every number of a column: %, €, kg, …
//	quantity   a number with a unit other than a currency sign or percent, a time of day, or a duration
//	guess      an interpretation that fits each field, but that the whole column may refute: Br01 as money, 24-Jan as 2024
//
// A single field can be ambiguous, as 3.527 and 01/02/2024 are. [Numbers] and [Times] therefore each read one whole
// column, and use its other fields to resolve the ambiguity. Testing a guess against a column gives a [Verdict].
//
// The names of months and currencies come from the Unicode CLDR. The script locales.py generates their tables.
package cell
