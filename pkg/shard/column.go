package shard

import (
	"slices"
	"strconv"
)

// Column describes how a column of a table, or a channel of an image, is encoded as features. By default, a number v in
// the file enters the network as (v - Shift) / Scale. Clip and Quantiles change that formula.
type Column struct {
	Name  string  `json:"name"`
	Type  string  `json:"type"` // "number", "category", "text", "id", "date", "list", "vector" or "image"
	Shift float64 `json:"shift,omitempty"`
	Scale float64 `json:"scale,omitempty"`
	// Clip is a soft limit for the scaled number x, which becomes x / sqrt(1 + (x/Clip)²). Zero means no limit.
	Clip float64 `json:"clip,omitempty"`
	// Quantiles holds evenly spaced quantiles of the training set, from the minimum to the maximum. If it is not empty,
	// a number is encoded as its interpolated rank among the quantiles, scaled to the range from -√3 to √3.
	Quantiles []float64 `json:"quantiles,omitempty"`
	// Extensions supports fine-tuning on numbers or dates whose range differs from the original training data. It holds
	// one more list of quantiles for each such training run. Each list adds a feature, which is the value's rank among
	// those quantiles.
	Extensions [][]float64 `json:"extensions,omitempty"`
	// Tails selects an unbounded encoding, in which outliers remain distinguishable. A value v is encoded as r/4 + 1.5
	// asinh((v - Shift) / Scale / 2), where r is its scaled rank among Quantiles. The result is offset so that v =
	// Shift is encoded as 0.
	Tails bool `json:"tails,omitempty"`
	// Fill replaces a missing number, in the units of the file. If it is nil, a missing
	// number is an error.
	Fill *float64 `json:"fill,omitempty"`
	// Decimal is the decimal separator of the numbers in the file: "." or ",". It is "none" if all numbers are
	// integers, and "" if the separator is unknown. Unit is the text that accompanies the numbers, such as "%" or "€".
	Decimal string `json:"decimal,omitempty"`
	Unit    string `json:"unit,omitempty"`
	// Low and High are the smallest and the largest value in the training set. Dates are given in seconds since 1970.
	// Both fields are 0 if the range is unknown.
	Low  float64 `json:"low,omitempty"`
	High float64 `json:"high,omitempty"`
	// Categories lists the values of a category column, or the tags of a list column. The column has one feature for
	// each entry, and the value Categories[i] sets feature i to 1.
	Categories []string `json:"categories,omitempty"`
	// Other adds one more entry to the column's encoding, which stands for all values that are not in Categories.
	Other bool `json:"other,omitempty"`
	// Indicator adds a feature at the end of the column's encoding. That feature is 1 if the value is missing.
	Indicator bool `json:"indicator,omitempty"`
	// Optional means that the column is empty in at least one row of the training files, including the held-out rows. A
	// record that is passed for prediction may then omit the column. The field is set only if the job's data.rules
	// version is 6 or later.
	Optional bool `json:"optional,omitempty"`
	// Token means that the column's number or category is encoded as one token, in the same vocabulary as the tokens of
	// a text column.
	Token bool `json:"token,omitempty"`
	// Separator is the string between the tags in a list column. It is "" if the training set contains no separator.
	Separator string `json:"separator,omitempty"`
	// Calendar lists the names of the features that encode a date, in order.
	//
	// Order specifies whether the day or the month comes first in the training file's dates: "dmy", "mdy", or "" if it
	// does not matter.
	Calendar []string `json:"calendar,omitempty"`
	Order    string   `json:"order,omitempty"`
	// Shape is the (channels, height, width) of an image column, and Channels holds the scaling of each channel's
	// bytes. For a vector column, Channels has one entry per element.
	Shape    []int    `json:"shape,omitempty"`
	Channels []Column `json:"channels,omitempty"`
}

// Width returns the number of features or tokens that encode the column. It does not apply to text columns.
func (c *Column) Width() int {
	switch {
	case c.Token || c.Type == "id":
		return 1
	case len(c.Shape) == 3:
		return c.Shape[0] * c.Shape[1] * c.Shape[2]
	}
	return len(c.featureNames())
}

// featureNames returns the names of the column's features. For an id column it returns the names of the tokens.
func (c *Column) featureNames() (names []string) {
	if c.Type == "vector" {
		for i := range c.Channels {
			names = append(names, c.Name+"\x00"+strconv.Itoa(i))
		}
	} else if !slices.Contains([]string{"category", "id", "list", "date"}, c.Type) {
		names = append(names, c.Name)
	}
	for _, w := range slices.Concat(c.Categories, c.Calendar) {
		names = append(names, c.Name+"\x00"+w)
	}
	if c.Other {
		names = append(names, c.Name+"\x00\x00other")
	}
	for i := range c.Extensions {
		names = append(names, c.Name+"\x00\x00rank "+strconv.Itoa(i))
	}
	if c.Indicator {
		names = append(names, c.Name+"\x00\x00missing")
	}
	return names
}
