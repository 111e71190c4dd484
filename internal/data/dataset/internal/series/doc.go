// Package series reads the data format "series": time series in a table. It sorts the rows by time, and turns them into
// records for forecasting. Package tables encodes the rows, and package timeaxis sorts them.
//
// The input of a record is a window of consecutive rows, and its targets are columns of later rows. The last row of the
// window is the forecast origin, and the horizon is the distance from the origin to the last target row.
//
// Known columns are inputs whose values are known in advance, such as a planned promotion. For a forecast, their values
// come from future rows, which are rows at the end of a series that have no targets.
package series
