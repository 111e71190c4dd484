// Package series reads format series: it orders the rows of a table in time, and makes windows of them
// whose targets are later rows. Package tables encodes the rows, and package timeaxis orders them.
package series
