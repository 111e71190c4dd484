package shard

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
)

// Version is the version of the manifest's format.
const Version = 1

// Manifest holds everything that a worker needs to deal, read, verify and decode the
// records of one split of a data set. It does not change once it is built.
type Manifest struct {
	Version int    `json:"version"`
	Format  string `json:"format"`
	Split   Split  `json:"split"`
	// Records is the number of records. Shards covers them without gaps or overlaps.
	Records int64   `json:"records"`
	Shards  []Shard `json:"shards"`
	// Window is the number of records that are shuffled together.
	Window int64 `json:"window"`
	// Planes says how records are stored, in the order that the checksums use.
	Planes []Plane `json:"planes"`
	Input  Input   `json:"input"`
	Fit    Fit     `json:"fit"`
	// Borders holds, for classes whose share in the test set differs from
	// data.test.fraction, the random draw, from 0 to 1, below which a record is in the
	// test set.
	Borders map[string]float32 `json:"borders,omitempty"`
	// HeldBorders does the same for the validation set.
	HeldBorders map[string]float32 `json:"held_borders,omitempty"`
	// Naive holds the metrics of the naive forecast for a series, which predicts the last
	// known value of the target. They are in the units of the file.
	Naive map[string]float64 `json:"naive,omitempty"`
}

// Split names a part of a job's records.
type Split string

// These are the splits.
const (
	Train      Split = "train"
	Test       Split = "test"
	Validation Split = "validation"
)

// Shard is a run of records.
type Shard struct {
	First   int64 `json:"first"`
	Records int64 `json:"records"`
	// SHA256 (hex) covers the bytes of the shard's records: all of the first plane, then
	// all of the second, and so on.
	SHA256 string `json:"sha256"`
}

// Plane is a part of fixed size that every record has. Numbers are little-endian.
type Plane struct {
	Role  Role `json:"role"`
	Type  Type `json:"type"`
	Count int  `json:"count"` // numbers per record
}

// Role says what a plane becomes in a batch.
type Role string

// These are the roles. A data set has at most one plane of each.
const (
	RoleX      Role = "x"      // the input, numbers
	RoleTokens Role = "tokens" // the input, integers for an embedding
	RoleClass  Role = "class"  // the target, one or more classes
	RoleY      Role = "y"      // the target, numbers
	RoleWeight Role = "weight" // the weight of the record in the loss
)

// Type says how a number is stored.
type Type string

// These are the types.
const (
	U8  Type = "u8"
	U16 Type = "u16"
	I32 Type = "i32"
	F32 Type = "f32"
)

// Size returns the number of bytes per number, or 0 for an unknown type.
func (t Type) Size() int {
	switch t {
	case U8:
		return 1
	case U16:
		return 2
	case I32, F32:
		return 4
	}
	return 0
}

// Bytes returns the size of the plane in one record.
func (p Plane) Bytes() int { return p.Count * p.Type.Size() }

// Input describes one record as a network sees it.
type Input struct {
	// Shape is the shape of one record: (channels, height, width), (features) or (time).
	Shape []int `json:"shape"`
	// Tokens is the size of the vocabulary; 0 means that the input consists of numbers.
	Tokens int    `json:"tokens,omitempty"`
	Target Target `json:"target"`
}

// Target describes what the network predicts.
type Target struct {
	// Kind is "class" (integers below Classes), "value" (numbers) or "" (none).
	Kind    string `json:"kind,omitempty"`
	Classes int    `json:"classes,omitempty"`
	// Shape is the shape of one record's target; it is empty for a single class.
	Shape []int `json:"shape,omitempty"`
}

// These are the kinds of targets.
const (
	Class = "class"
	Value = "value"
)

// Fit holds what was learned from the training files before training. It is applied
// unchanged to test files and to later predictions.
type Fit struct {
	// Columns describes the inputs in the order of the record: the columns of a
	// table, or the channels of an image.
	Columns []Column `json:"columns,omitempty"`
	// Target describes a target of numbers: an output p of the network means p*Scale +
	// Shift in the units of the file.
	Target []Column `json:"target,omitempty"`
	// Classes names the classes; class i is Classes[i].
	Classes []string `json:"classes,omitempty"`
	// Vocabulary lists the tokens; token i is Vocabulary[i].
	Vocabulary []string `json:"vocabulary,omitempty"`
	// Tokenizer is the version of the rules that cut text into tokens. 0 means 1: older
	// fits have no version.
	Tokenizer int `json:"tokenizer,omitempty"`
	// Padded means that networks leave the padding of texts out. Older fits lack it, and their
	// models keep counting the padding.
	Padded bool `json:"padded,omitempty"`
	// Decoder is the version of the rules that turn files into pictures; 0 is 1, of a fit that
	// was made before there was another.
	Decoder int `json:"decoder,omitempty"`
	// Separator is the field separator of the training table if the job sets data.decimal,
	// which describes files of that dialect. Otherwise it is "".
	Separator string `json:"separator,omitempty"`
	// Time describes the times of a series; nil if none are read.
	Time *Time `json:"time,omitempty"`
}

// Time says how the rows of a series follow each other.
type Time struct {
	// Order is the order of day and month in the file, "dmy" or "mdy", or "" if it does
	// not matter.
	Order string `json:"order,omitempty"`
	// Step is the distance between neighbouring rows, in seconds or in the unit of a
	// column of numbers. 0 means that all rows are neighbours, whatever their times.
	Step float64 `json:"step,omitempty"`
	// Workdays means that Saturdays and Sundays do not count.
	Workdays bool `json:"workdays,omitempty"`
}

// Column describes a number or category of a record. A number v of the file enters the
// network as (v - Shift) / Scale.
type Column struct {
	Name  string  `json:"name"`
	Type  string  `json:"type"` // "number", "category", "text" or "id"
	Shift float64 `json:"shift,omitempty"`
	Scale float64 `json:"scale,omitempty"`
	// Fill replaces a missing number, in the units of the file. If it is nil, a missing
	// number is an error.
	Fill *float64 `json:"fill,omitempty"`
	// Decimal is the decimal separator of the numbers in the file: ".", "," or "none" if
	// all are whole, or "" if it is unknown. Unit is the text beside them, such as "%" or
	// "€".
	Decimal string `json:"decimal,omitempty"`
	Unit    string `json:"unit,omitempty"`
	// Low and High are the smallest and the largest number in the training set. Both
	// are 0 if they are unknown.
	Low  float64 `json:"low,omitempty"`
	High float64 `json:"high,omitempty"`
	// Categories lists the words of a category column, which has an input for each: word
	// i sets input i to 1 and the others to 0.
	Categories []string `json:"categories,omitempty"`
}

// Same reports whether records coded by f and by g mean the same to a network. How the
// files write numbers does not matter.
func (f Fit) Same(g Fit) bool {
	a, err := json.Marshal(f.coded())
	b, err2 := json.Marshal(g.coded())
	return err == nil && err2 == nil && bytes.Equal(a, b)
}

// coded returns f without the fields that do not affect how records are coded.
func (f Fit) coded() Fit {
	plain := func(columns []Column) []Column {
		columns = slices.Clone(columns)
		for i := range columns {
			columns[i].Decimal, columns[i].Unit, columns[i].Low, columns[i].High = "", "", 0, 0
		}
		return columns
	}
	f.Columns, f.Target, f.Time, f.Separator = plain(f.Columns), plain(f.Target), nil, ""
	f.Padded = false
	if f.Tokenizer == 1 {
		f.Tokenizer = 0
	}
	if f.Decoder == 1 {
		f.Decoder = 0
	}
	return f
}

// RecordBytes returns the stored size of one record.
func (m *Manifest) RecordBytes() int64 {
	var n int64
	for _, p := range m.Planes {
		n += int64(p.Bytes())
	}
	return n
}

// Encode returns the manifest as JSON. Equal manifests have equal bytes.
func (m *Manifest) Encode() []byte {
	b, err := json.Marshal(m)
	if err != nil { // Fit contains NaN or infinity, which Validate refuses
		panic(fmt.Sprintf("shard: manifest does not encode: %v", err))
	}
	return b
}

// Digest returns the hex SHA-256 of Encode.
func (m *Manifest) Digest() string {
	sum := sha256.Sum256(m.Encode())
	return hex.EncodeToString(sum[:])
}

// Decode reads a manifest written by Encode and validates it.
func Decode(data []byte) (*Manifest, error) {
	d := json.NewDecoder(bytes.NewReader(data))
	d.DisallowUnknownFields()
	m := new(Manifest)
	if err := d.Decode(m); err != nil {
		return nil, fmt.Errorf("manifest: %w", err)
	}
	if err := m.Validate(); err != nil {
		return nil, fmt.Errorf("manifest: %w", err)
	}
	return m, nil
}

// Validate reports everything that is wrong with the manifest.
func (m *Manifest) Validate() error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if m.Version != Version {
		bad("version %d: this program knows version %d", m.Version, Version)
	}
	if m.Records <= 0 || m.Records > math.MaxInt32 {
		bad("%d records: must be 1 to %d", m.Records, math.MaxInt32)
	}
	if m.Window <= 0 {
		bad("window %d: must be at least 1", m.Window)
	}
	var next int64
	for i, s := range m.Shards {
		if s.First != next || s.Records <= 0 {
			bad("shard %d has %d records from number %d on: expected at least one, from number %d on", i, s.Records, s.First, next)
			break
		}
		if b, err := hex.DecodeString(s.SHA256); err != nil || len(b) != sha256.Size {
			bad("shard %d: sha256 %q: must be %d hex digits", i, s.SHA256, 2*sha256.Size)
		}
		next += s.Records
	}
	if next != m.Records && len(errs) == 0 {
		bad("shards hold %d records of %d", next, m.Records)
	}
	seen := map[Role]bool{}
	for i, p := range m.Planes {
		if p.Type.Size() == 0 || p.Count <= 0 || p.Count > math.MaxInt32/4 || seen[p.Role] {
			bad("plane %d: %q of %d %q: the type is unknown, the size is 0, or another plane has the same role", i, p.Role, p.Count, p.Type)
		}
		seen[p.Role] = true
	}
	if !seen[RoleX] && !seen[RoleTokens] {
		bad("no plane %q or %q: records have no input", RoleX, RoleTokens)
	}
	for _, c := range append(append([]Column(nil), m.Fit.Columns...), m.Fit.Target...) {
		if !finite(c.Shift) || !finite(c.Scale) || c.Fill != nil && !finite(*c.Fill) {
			bad("column %q: shift, scale and fill must be finite", c.Name)
		}
	}
	return errors.Join(errs...)
}

func finite(v float64) bool { return !math.IsNaN(v) && !math.IsInf(v, 0) }

// These constants bound the results of Cut and WindowFor. Small data sets still get
// enough shards to be mixed between lanes, and large ones few enough to keep the manifest
// small.
const (
	leastShardBytes = 16 << 10
	mostShardBytes  = 64 << 20
	aimShards       = 128
	windowBytes     = 64 << 20
	leastWindow     = 1 << 8
	mostWindow      = 1 << 20
)

// Cut divides records of recordBytes each into about 128 shards, each from 16 KiB to 64
// MiB, but with at least one record. Their sizes differ by at most one record. The
// checksums are left empty.
func Cut(records, recordBytes int64) []Shard {
	if records <= 0 {
		return nil
	}
	recordBytes = max(recordBytes, 1)
	size := min(max(records*recordBytes/aimShards, leastShardBytes), mostShardBytes)
	per := max(size/recordBytes, 1)
	n := (records + per - 1) / per
	shards := make([]Shard, n)
	var first int64
	for i := range shards {
		count := records / n
		if int64(i) < records%n {
			count++
		}
		shards[i] = Shard{First: first, Records: count}
		first += count
	}
	return shards
}

// WindowFor returns the window for records of recordBytes each: 64 MiB of them, but at
// least 256 and at most 2^20 records.
func WindowFor(recordBytes int64) int64 {
	return min(max(windowBytes/max(recordBytes, 1), leastWindow), mostWindow)
}
