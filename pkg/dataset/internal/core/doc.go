// Package core has what all kinds of data share: errors, the files of a split, held-out records, the
// Table of a split's records, and the description of what was read. It knows no kind.
//
// A kind implements Options and describes itself by a Format; package dataset lists the formats.
//
// Package dataset releases several of these types under aliases, so their exported methods and fields are
// API. What only the kinds need is therefore a function, such as DataOf or HeldOut.
package core
