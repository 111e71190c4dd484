// Package core contains what all data formats share: errors, the files of a split, the assignment of held-out records,
// the Table that holds a split's encoded records, and the summary of what was read. It does not depend on any
// particular format.
//
// Each format has a package of its own, which implements Options and describes itself with a Format. Package dataset
// lists the formats.
//
// Package dataset re-exports several types of this package as aliases, so their exported methods and fields are public
// API. Accessors that only the formats need are therefore plain functions instead of methods, such as DataOf and
// HeldOut.
package core
