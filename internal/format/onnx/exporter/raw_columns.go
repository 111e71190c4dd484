package exporter

import (
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/internal/numerics/quantile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// This file expresses the column encoders of internal/data/dataset/internal/encoder as ONNX operators. All values have
// the shape (batch, features).

// Encodable reports whether WriteRaw can express a column's encoding in ONNX. Text and image columns cannot be encoded,
// because ONNX has no operators to tokenize text or decode images. Columns that use the encoder option
// shard.Column.Tails are not supported either.
func Encodable(c shard.Column) bool {
	return c.Type != "text" && c.Type != "image" && !c.Tails
}

// encode adds a graph input for each column, and the operators that encode them. It returns the concatenated features,
// which form one input of the network.
func (g *rawGraph) encode(columns []shard.Column) string {
	var parts []string
	if columns[0].Type == "id" {
		first := 1 // ID 0 is reserved for unknown values.
		for _, c := range columns {
			parts = append(parts, g.lookUp(g.input(c.Name, pb.TensorProto_STRING, "1"), c.Categories, first, 0, 0))
			first += len(c.Categories)
		}
		return g.concat(parts...)
	}

	for len(columns) > 0 {
		// Encode a run of similar numeric columns with one set of operators, because a table may have thousands of
		// them.
		n := 0
		for n < len(columns) && isScaledNumber(columns[n]) && columns[n].Clip == columns[0].Clip {
			n++
		}
		if n == 0 {
			parts, columns = append(parts, g.column(columns[0])...), columns[1:]
			continue
		}

		var numbers []string
		for _, c := range columns[:n] {
			numbers = append(numbers, g.input(c.Name, pb.TensorProto_DOUBLE, "1"))
		}
		parts, columns = append(parts, g.scaled(g.filled(g.concat(numbers...), columns[:n]...), columns[:n]...)), columns[n:]
	}
	return g.cast(g.concat(parts...), pb.TensorProto_FLOAT)
}

func isScaledNumber(c shard.Column) bool {
	return c.Type == "number" && len(c.Quantiles) == 0 && c.Width() == 1
}

// column adds the graph input for one column, and returns the values that hold its encoded features.
func (g *rawGraph) column(c shard.Column) []string {
	var features []string
	var missing string // missing will be a boolean value of shape (batch, 1), which is true where the column has no value.
	switch c.Type {
	case "category", "list":
		return []string{g.categories(c)}
	case "vector":
		x := g.input(c.Name, pb.TensorProto_DOUBLE, strconv.Itoa(len(c.Channels)))
		missing = g.cast(g.reduce("ReduceMin", g.cast(g.op("IsNaN", x), pb.TensorProto_FLOAT), true), pb.TensorProto_BOOL)
		features = []string{g.op("Where", missing, g.doubles(0), g.scaled(g.filled(x, c.Channels...), c.Channels...))}
	case "date":
		x := g.input(c.Name, pb.TensorProto_DOUBLE, "1")
		missing = g.op("IsNaN", x)
		x = g.op("Where", missing, g.doubles(0), x)
		if all := append(g.calendar(x, c), g.ranks(x, c.Extensions...)...); len(all) > 0 {
			features = []string{g.op("Where", missing, g.doubles(0), g.concat(all...))}
		}
	default:
		x := g.input(c.Name, pb.TensorProto_DOUBLE, "1")
		missing, x = g.op("IsNaN", x), g.filled(x, c)
		if len(c.Quantiles) > 0 {
			features = g.ranks(x, c.Quantiles)
		} else {
			features = []string{g.scaled(x, c)}
		}
		features = append(features, g.ranks(x, c.Extensions...)...)
	}

	if c.Indicator {
		features = append(features, g.cast(missing, pb.TensorProto_DOUBLE))
	}
	return features
}

// reduce applies a reduction operator along axis 1, the feature axis.
func (g *rawGraph) reduce(kind, x string, keep bool) string {
	keepdims := 0
	if keep {
		keepdims = 1
	}
	return g.node(kind, []string{x}, onnx.AttrInts("axes", 1), onnx.AttrInt("keepdims", keepdims))
}

// filled replaces NaN with each column's imputation value. It leaves NaN in a column that has no such value.
func (g *rawGraph) filled(x string, columns ...shard.Column) string {
	fills := slices.Repeat([]float64{math.NaN()}, len(columns))
	for i, c := range columns {
		if c.Fill != nil {
			fills[i] = *c.Fill
		}
	}
	return g.op("Where", g.op("IsNaN", x), g.doubles(fills...), x)
}

// scaled standardizes numeric columns with their shifts and scales, and then soft-clips them. All of the columns must
// have the same Clip setting.
func (g *rawGraph) scaled(x string, columns ...shard.Column) string {
	var shifts, scales []float64
	for _, c := range columns {
		shifts, scales = append(shifts, c.Shift), append(scales, c.Scale)
	}
	x = g.op("Div", g.op("Sub", x, g.doubles(shifts...)), g.doubles(scales...))
	if columns[0].Clip == 0 {
		return x
	}

	r := g.op("Div", x, g.doubles(columns[0].Clip))
	return g.op("Div", x, g.op("Sqrt", g.op("Add", g.op("Mul", r, r), g.doubles(1))))
}

// ranks applies a quantile transform to x, and returns one feature for each set of quantiles. The transform is
// piecewise linear. It is computed as a sum over the segments: the fraction of each segment that lies below x, times
// that segment's rise.
func (g *rawGraph) ranks(x string, sets ...[]float64) (features []string) {
	for _, quantiles := range sets {
		knots, ranks := quantile.Knots(quantiles)
		// The segment after the last knot (quantile) is flat, so its height stays 0.
		widths, heights := slices.Repeat([]float64{1}, len(knots)), make([]float64, len(knots))
		for i := range len(knots) - 1 {
			widths[i], heights[i] = knots[i+1]-knots[i], (ranks[i+1]-ranks[i])*math.Sqrt(12)
		}

		full := g.op("Div", g.op("Sub", x, g.doubles(knots...)), g.doubles(widths...))
		full = g.op("Min", g.op("Max", full, g.doubles(0)), g.doubles(1))
		sum := g.op("ReduceSum", g.op("Mul", full, g.doubles(heights...)), g.ints(1))
		features = append(features, g.op("Add", sum, g.doubles((ranks[0]-0.5)*math.Sqrt(12))))
	}
	return features
}

// categories adds the graph input for a category column or a list column, and returns its one-hot or multi-hot
// encoding.
func (g *rawGraph) categories(c shard.Column) string {
	const none = -1
	unknown, missing := none, none
	if c.Other {
		unknown = len(c.Categories)
	}
	if c.Indicator {
		missing = c.Width() - 1
	}
	features := make([]int, c.Width())
	for i := range features {
		features[i] = i
	}

	if c.Type == "category" {
		index := g.lookUp(g.input(c.Name, pb.TensorProto_STRING, "1"), c.Categories, 0, unknown, missing)
		return g.cast(g.op("Equal", index, g.ints(features...)), pb.TensorProto_DOUBLE)
	}

	// The empty string is the padding of a list, so it must map to no feature. A missing list is marked only by the
	// other strings that denote missing values.
	tags := g.input(c.Name, pb.TensorProto_STRING, c.Name+"_tags")
	index := g.lookUp(tags, slices.Concat([]string{""}, c.Categories), none, unknown, missing)
	hot := g.cast(g.op("Equal", g.op("Unsqueeze", index, g.ints(2)), g.ints(features...)), pb.TensorProto_FLOAT)
	return g.cast(g.reduce("ReduceMax", hot, false), pb.TensorProto_DOUBLE)
}

// lookUp writes a LabelEncoder that maps strings to integers. The three integer arguments are the ID of the first word,
// the ID for unknown strings, and the ID for missing values. The given words are numbered consecutively, and a word's
// alternative spellings get the same ID as the word.
func (g *rawGraph) lookUp(x string, words []string, first, unknown, missing int) string {
	index := map[string]int{"": missing}
	// Later entries overwrite earlier ones, so an exact word has priority over a missing-value word, and both have
	// priority over an alternative spelling.
	for i, w := range words {
		for _, other := range spellings(w) {
			index[other] = first + i
		}
	}
	for _, w := range g.missing {
		index[w] = missing
	}
	for i, w := range words {
		index[w] = first + i
	}

	keys := slices.Sorted(maps.Keys(index))
	values := make([]int, len(keys))
	for i, key := range keys {
		values[i] = index[key]
	}
	out := g.node("LabelEncoder", []string{x}, &pb.AttributeProto{Name: "keys_strings", Type: pb.AttributeProto_STRINGS, Strings: bytesOf(keys)},
		onnx.AttrInts("values_int64s", values...), onnx.AttrInt("default_int64", unknown))
	g.Node[len(g.Node)-1].Domain = mlDomain
	return out
}

// spellings returns alternative spellings of a category. They include the variants that lockstep's own prediction
// accepts, and the text that a program prints after it has parsed the category as a number or a boolean.
func spellings(word string) []string {
	plain := cell.Key(word)
	all := []string{plain, plain + ".", strings.TrimSuffix(plain, ".")}
	// This also handles leading zeros, so 01234 is accepted as 1234.
	if n, err := strconv.ParseInt(strings.TrimSuffix(plain, ".0"), 10, 64); err == nil {
		all = append(all, strconv.FormatInt(n, 10), strconv.FormatInt(n, 10)+".0")
	}
	for _, ways := range [][]string{{"true", "True", "TRUE"}, {"false", "False", "FALSE"}} {
		if slices.Contains(ways, plain) {
			all = append(all, ways...)
		}
	}
	return slices.DeleteFunc(all, func(w string) bool { return w == "" })
}

// The Gregorian calendar repeats every 400 years. These constants give the length of that cycle in months and in days,
// and the length of a day.
const (
	cycleMonths = 4800
	cycleDays   = 146097
	daySeconds  = 86400
)

// calendar writes operators that compute a date column's calendar features, such as the weekday, from Unix seconds.
func (g *rawGraph) calendar(seconds string, c shard.Column) (features []string) {
	whole := g.cast(g.op("Floor", seconds), pb.TensorProto_INT64)
	clock := g.op("Mod", whole, g.ints(daySeconds))
	day := g.op("Mod", g.op("Div", g.op("Sub", whole, clock), g.ints(daySeconds)), g.ints(cycleDays))
	weekday := g.op("Mod", g.op("Add", day, g.ints(int(time.Thursday))), g.ints(7))

	turns := map[string]string{"hour": g.op("Div", g.cast(clock, pb.TensorProto_DOUBLE), g.doubles(daySeconds))}
	turns["month"], turns["day"] = g.monthTurns(day)

	for _, name := range c.Calendar {
		switch cycle, wave, _ := strings.Cut(name, "_"); {
		case name == "trend":
			features = append(features, g.scaled(seconds, c))
		case wave != "":
			angle := g.op("Mul", turns[cycle], g.doubles(2*math.Pi))
			if wave == "cos" { // Compute the cosine as a shifted sine, because onnxruntime implements Cos only for float32.
				angle = g.op("Add", angle, g.doubles(math.Pi/2))
			}
			features = append(features, g.op("Sin", angle))
		default:
			number := slices.Index([]string{"sunday", "monday", "tuesday", "wednesday", "thursday", "friday", "saturday"}, name)
			features = append(features, g.cast(g.op("Equal", weekday, g.ints(number)), pb.TensorProto_DOUBLE))
		}
	}
	return features
}

// monthTurns locates a day within its year and its month. The input counts days from 1970 within the 400-year calendar
// cycle. The results are the fractional number of years since 1970, and the fraction of the current month that has
// passed.
func (g *rawGraph) monthTurns(day string) (years, fraction string) {
	firstDays := make([]int, cycleMonths+1)
	for i := range firstDays {
		firstDays[i] = int(time.Date(1970, time.Month(1+i), 1, 0, 0, 0, 0, time.UTC).Unix() / daySeconds)
	}
	table := g.ints(firstDays...)

	// Estimate the month by dividing by the average month length and rounding. That gives either the right month or the
	// next one, so the table of first days is then used to correct it.
	nearest := g.op("Div", g.op("Mul", g.op("Add", day, g.ints(15)), g.ints(cycleMonths)), g.ints(cycleDays))
	month := g.op("Sub", nearest, g.cast(g.op("Less", day, g.op("Gather", table, nearest)), pb.TensorProto_INT64))
	first, next := g.op("Gather", table, month), g.op("Gather", table, g.op("Add", month, g.ints(1)))

	fraction = g.op("Div", g.cast(g.op("Sub", day, first), pb.TensorProto_DOUBLE), g.cast(g.op("Sub", next, first), pb.TensorProto_DOUBLE))
	return g.op("Div", g.op("Add", g.cast(month, pb.TensorProto_DOUBLE), fraction), g.doubles(12)), fraction
}
