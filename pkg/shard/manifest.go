package shard

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
)

// Version is the version of the manifest's format.
const Version = 1

// Manifest holds everything that a worker needs to sample, read, verify and decode the records of one split of a
// dataset. A Manifest does not change once it is built.
type Manifest struct {
	Version int    `json:"version"`
	Format  string `json:"format"`
	Split   Split  `json:"split"`
	// Records is the number of records. Shards covers them without gaps or overlaps.
	Records int64   `json:"records"`
	Shards  []Shard `json:"shards"`
	// Refit describes the split that contains all records, including the held-out ones (see [All]). A job with
	// data.refit trains again on that split at the end. Refit is set only in the manifest of the training split.
	Refit *Part `json:"refit,omitempty"`
	// Window is the number of records that are shuffled together.
	Window int64 `json:"window"`
	// Preshuffled means that the shards store the records in a fixed random order instead of the order of the input
	// files. [Manifest.FileIndex] maps between the two orders.
	Preshuffled bool `json:"preshuffled,omitempty"`
	// Planes lists the stored columns of the records, in the order in which the shard checksums cover them.
	Planes []Plane `json:"planes"`
	Input  Input   `json:"input"`
	Fit    Fit     `json:"fit"`
	// Borders holds per-class thresholds for the random train/test split. Each record draws a random number from 0 to
	// 1, and belongs to the test set if that number is below the threshold of its class. Only classes whose test
	// fraction differs from data.test.fraction have an entry.
	Borders map[string]float32 `json:"borders,omitempty"`
	// HeldBorders holds the per-class thresholds for the validation set, as Borders does for the test set.
	HeldBorders map[string]float32 `json:"held_borders,omitempty"`
	// Naive holds, for a time series, the metrics of the naive forecast, which repeats the last known value of the
	// target. The metrics are in the units of the file. The keys for the seasonal naive forecast begin with
	// [SeasonalPrefix].
	Naive map[string]float64 `json:"naive,omitempty"`
	// Series lists the time series in the order of their records. It is set for the held-out splits of a job with
	// data.refit.
	Series []Series `json:"series,omitempty"`
}

// Part describes the stored records of another split of the same dataset. It holds only those fields of a [Manifest]
// that differ between splits.
type Part struct {
	Shards  []Shard `json:"shards"`
	Records int64   `json:"records"`
	Planes  []Plane `json:"planes"`
}

// Series describes consecutive records that come from the same time series.
type Series struct {
	Name    string `json:"name"`
	Records int64  `json:"records"`
}

// All returns the manifest of the split that has the training records and the held-out records together. It returns nil
// if m.Refit, which describes that split, is not set.
func (m *Manifest) All() *Manifest {
	if m == nil || m.Refit == nil {
		return nil
	}
	all := *m
	all.Split, all.Records, all.Shards, all.Planes, all.Refit, all.Naive = All, m.Refit.Records, m.Refit.Shards, m.Refit.Planes, nil, nil
	return &all
}

// SeasonalPrefix is the prefix of those keys in Manifest.Naive that hold metrics of the seasonal naive forecast.
const SeasonalPrefix = "seasonal_"

// Split identifies a subset of a job's records, such as the training set or the test set.
type Split string

// These are the splits that a job's data can have.
const (
	Train      Split = "train"
	Test       Split = "test"
	Validation Split = "validation"
	// All is the split that has every record of the training files, including the held-out ones.
	All Split = "all"
)

// Shard is a range of consecutive records that are stored, fetched and checksummed together.
type Shard struct {
	First   int64 `json:"first"`
	Records int64 `json:"records"`
	// SHA256 is the hex checksum of the shard's records. It covers the shard's bytes of the first stored column (see
	// [Plane]), then those of the second column, and so on.
	SHA256 string `json:"sha256"`
}

// Plane describes one stored column of a dataset, such as the inputs or the class labels. Every record has a value in
// every plane. Numbers are stored little-endian.
type Plane struct {
	Role  Role `json:"role"`
	Type  Type `json:"type"`
	Count int  `json:"count"` // numbers per record; the maximum if the length is variable
	// Name is the name of the network input or target that this column stores, as listed in Input.Features or
	// Input.Targets. It is "" for an unnamed input or target.
	Name string `json:"name,omitempty"`
	// Variable means that the records differ in length. The column is then stored without padding, after an index that
	// has IndexBytes bytes per record. Total is the sum of the records' lengths and Longest is the greatest length,
	// both counted in numbers.
	Variable bool  `json:"variable,omitempty"`
	Total    int64 `json:"total,omitempty"`
	Longest  int   `json:"longest,omitempty"`
}

// IndexBytes is the size of one entry in the index of a variable-length column. An entry consists of two uint64 values:
// the byte offsets at which the record begins and ends.
const IndexBytes = 16

// Role specifies what a stored column is used for in a batch, such as the input or the target.
type Role string

// These are the roles of stored columns. A dataset has at most one column for each combination of role and name.
const (
	RoleX      Role = "x"      // a numeric input
	RoleTokens Role = "tokens" // an input of token ids for an embedding
	RoleClass  Role = "class"  // a target of one or more class labels
	RoleY      Role = "y"      // a numeric target
	RoleWeight Role = "weight" // the weight of the record in the loss
	RoleMask   Role = "mask"   // the loss weight of a named target; 0 if the target is missing
	// RoleScaling holds the record's own scale and shift for each column of the target. They convert the target back to
	// the units of the file; see Target.Scaled.
	RoleScaling Role = "scaling"
)

// Type is the data type in which the numbers of a column are stored.
type Type string

// These are the data types of stored numbers.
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

// Bytes returns how many bytes one record takes in this column. For a variable-length column it returns the maximum.
func (p Plane) Bytes() int { return p.Count * p.Type.Size() }

// Input describes the shapes of one record's inputs and targets, as a network receives them.
type Input struct {
	// Shape is the shape of one record: (channels, height, width), (features) or (time).
	Shape []int `json:"shape"`
	// Tokens is the size of the vocabulary; 0 means that the input consists of numbers.
	Tokens int    `json:"tokens,omitempty"`
	Target Target `json:"target"`
	// Features and Targets are used if the job gives names to its inputs or targets. Features then replaces Shape and
	// Tokens, and Targets replaces Target.
	Features []Feature `json:"features,omitempty"`
	Targets  []Target  `json:"targets,omitempty"`
}

// Feature describes one named input of a network.
type Feature struct {
	Name string `json:"name"`
	// Columns lists, in order, the names of the entries in Fit.Columns that make up this input.
	Columns []string `json:"columns"`
	// Shape is the shape of this input in one record. Tokens is the size of the vocabulary, or 0 for a numeric input.
	// If Variable is set, the length differs between records and Shape[0] is the maximum length.
	Shape    []int `json:"shape"`
	Tokens   int   `json:"tokens,omitempty"`
	Variable bool  `json:"variable,omitempty"`
	// Unpooled is the number of leading positions, such as the tokens of a prompt, that pooling layers skip.
	Unpooled int `json:"unpooled,omitempty"`
}

// Target describes what the network predicts.
type Target struct {
	// Kind is "class" for class labels, which are integers from 0 to Classes-1. It is "value" for a regression target,
	// and "" if there is no target.
	Kind    string `json:"kind,omitempty"`
	Classes int    `json:"classes,omitempty"`
	// Shape is the shape of one record's target. It is empty if the target is a single class label.
	Shape []int `json:"shape,omitempty"`
	// Name identifies the target within Input.Targets. The target's column in Fit.Target has the same name.
	Name string `json:"name,omitempty"`
	// Along is the name of a variable-length input if the target has one value for each position of that input.
	// Otherwise it is empty.
	Along string `json:"along,omitempty"`
	// Scaled is nonzero if each record stores its own scale and shift for the target. It is then the number of target
	// columns, which form the last axis of the target. A stored value y stands for y*scale + shift in the units of the
	// file.
	Scaled int `json:"scaled,omitempty"`
	// Incomplete means that a record may lack some of its target values. A missing number is stored as NaN. A missing
	// class is marked by a 0 in the stored column that has [RoleMask].
	Incomplete bool `json:"incomplete,omitempty"`
}

// These are the kinds of targets.
const (
	Class = "class"
	Value = "value"
)

// RecordBytes returns the stored size of one record. If records vary in length, it returns the mean size.
func (m *Manifest) RecordBytes() int64 {
	var n int64
	for _, p := range m.Planes {
		if p.Variable {
			n += IndexBytes + p.Total*int64(p.Type.Size())/max(m.Records, 1)
		} else {
			n += int64(p.Bytes())
		}
	}
	return n
}

// Encode returns the manifest as JSON. Equal manifests have equal bytes.
func (m *Manifest) Encode() []byte {
	b, err := json.Marshal(m)
	if err != nil { // Marshal fails only if Fit contains NaN or infinity, which Validate rejects.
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
		bad("version %d is not supported; this program reads version %d", m.Version, Version)
	}
	if m.Records <= 0 || m.Records > math.MaxInt32 {
		bad("the dataset has %d records, but it must have 1 to %d", m.Records, math.MaxInt32)
	}
	if m.Window <= 0 {
		bad("the shuffle window is %d, but it must be at least 1", m.Window)
	}
	// The shards must cover the records in order, without gaps or overlaps.
	var next int64
	for i, s := range m.Shards {
		if s.First != next || s.Records <= 0 {
			bad("shard %d has %d records and starts at record %d, but it must have at least one and start at record %d", i, s.Records, s.First, next)
			break
		}
		if b, err := hex.DecodeString(s.SHA256); err != nil || len(b) != sha256.Size {
			bad("shard %d: the sha256 %q must be %d hex digits", i, s.SHA256, 2*sha256.Size)
		}
		next += s.Records
	}
	if next != m.Records && len(errs) == 0 {
		bad("the shards hold %d records, but the dataset has %d", next, m.Records)
	}
	// Each stored column needs a valid type and size, and a unique role and name. At least one column must be an input.
	seen, input := map[Plane]bool{}, false
	for i, p := range m.Planes {
		key := Plane{Role: p.Role, Name: p.Name}
		if p.Type.Size() == 0 || p.Count <= 0 || p.Count > math.MaxInt32/4 || seen[key] {
			bad("plane %d (role %q, %d values of type %q) is invalid: the type is unknown, the size is 0, or another plane has the same role", i, p.Role, p.Count, p.Type)
		}
		if p.Total < 0 || p.Longest < 0 || p.Longest > p.Count {
			bad("plane %d declares %d values in total and up to %d in a record, but a record must have 0 to %d", i, p.Total, p.Longest, p.Count)
		}
		seen[key], input = true, input || p.Role == RoleX || p.Role == RoleTokens
	}
	if !input {
		bad("the records have no input, because there is no plane %q or %q", RoleX, RoleTokens)
	}
	// JSON cannot represent NaN or infinity, so Encode would fail on such values.
	for _, c := range append(append([]Column(nil), m.Fit.Columns...), m.Fit.Target...) {
		if !finite(c.Shift) || !finite(c.Scale) || c.Fill != nil && !finite(*c.Fill) {
			bad("column %q: shift, scale and fill must be finite", c.Name)
		}
	}
	return errors.Join(errs...)
}

func finite(v float64) bool { return !math.IsNaN(v) && !math.IsInf(v, 0) }

// These constants bound the sizes of shards (see Cut) and of shuffle windows (see WindowFor). They give a small dataset
// enough shards to shuffle well, and a large dataset few enough shards to keep its manifest small.
const (
	minShardBytes = 16 << 10
	maxShardBytes = 64 << 20
	aimShards     = 128
	windowBytes   = 64 << 20
	minWindow     = 1 << 8
	maxWindow     = 1 << 20
)

// Cut divides a dataset into shards, given the number of records and the size of one record. It aims for about 128
// shards of 16 KiB to 64 MiB each, but a shard has at least one record. The shard sizes differ by at most one record.
// The checksums are left empty.
func Cut(records, recordBytes int64) []Shard {
	if records <= 0 {
		return nil
	}
	recordBytes = max(recordBytes, 1)
	size := min(max(records*recordBytes/aimShards, minShardBytes), maxShardBytes)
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

// WindowFor returns the size of a shuffle window, which is the number of records that are shuffled together, given the
// size of one record. A window has as many records as fit into 64 MiB, but at least 256 and at most 2^20.
func WindowFor(recordBytes int64) int64 {
	return min(max(windowBytes/max(recordBytes, 1), minWindow), maxWindow)
}
