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

// Manifest holds everything that a worker needs to deal, read, verify and decode the
// records of one split of a dataset. It does not change once it is built.
type Manifest struct {
	Version int    `json:"version"`
	Format  string `json:"format"`
	Split   Split  `json:"split"`
	// Records is the number of records. Shards covers them without gaps or overlaps.
	Records int64   `json:"records"`
	Shards  []Shard `json:"shards"`
	// Refit, in the manifest of the training split, describes the split All of a job with data.refit.
	Refit *Part `json:"refit,omitempty"`
	// Window is the number of records that are shuffled together.
	Window int64 `json:"window"`
	// Preshuffled means that the shards have the records in a fixed random order: see FileIndex.
	Preshuffled bool `json:"preshuffled,omitempty"`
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
	// known value of the target. They are in the units of the file. Those of the seasonal naive
	// forecast begin with SeasonalPrefix.
	Naive map[string]float64 `json:"naive,omitempty"`
	// Series lists the series in the order of their records, for a held-out split of a job with data.refit.
	Series []Series `json:"series,omitempty"`
}

// Part holds the fields of a manifest in which one split differs from another.
type Part struct {
	Shards  []Shard `json:"shards"`
	Records int64   `json:"records"`
	Planes  []Plane `json:"planes"`
}

// Series is a run of records from one time series.
type Series struct {
	Name    string `json:"name"`
	Records int64  `json:"records"`
}

// All returns the manifest of the split All, or nil if m has no Refit.
func (m *Manifest) All() *Manifest {
	if m == nil || m.Refit == nil {
		return nil
	}
	all := *m
	all.Split, all.Records, all.Shards, all.Planes, all.Refit, all.Naive = All, m.Refit.Records, m.Refit.Shards, m.Refit.Planes, nil, nil
	return &all
}

// SeasonalPrefix begins the names of the seasonal naive forecast's metrics in Manifest.Naive.
const SeasonalPrefix = "seasonal_"

// Split names a part of a job's records.
type Split string

// These are the splits.
const (
	Train      Split = "train"
	Test       Split = "test"
	Validation Split = "validation"
	// All has every record of the training files, whether it is held out or not.
	All Split = "all"
)

// Shard is a run of records.
type Shard struct {
	First   int64 `json:"first"`
	Records int64 `json:"records"`
	// SHA256 (hex) covers the bytes of the shard's records: all of the first plane, then
	// all of the second, and so on.
	SHA256 string `json:"sha256"`
}

// Plane is a stored column: a part that every record has. Numbers are little-endian.
type Plane struct {
	Role  Role `json:"role"`
	Type  Type `json:"type"`
	Count int  `json:"count"` // numbers per record; the maximum if the length is variable
	// Name is that of one of Input.Features or Input.Targets, or "" for an unnamed input or target.
	Name string `json:"name,omitempty"`
	// Variable columns are stored without padding, behind an index of IndexBytes per record. Total
	// counts the numbers of all records, Longest those of the longest.
	Variable bool  `json:"variable,omitempty"`
	Total    int64 `json:"total,omitempty"`
	Longest  int   `json:"longest,omitempty"`
}

// IndexBytes is the size of an entry in the index of a variable column: the offsets, in bytes,
// at which the record begins and ends, each a uint64.
const IndexBytes = 16

// Role says what a plane becomes in a batch.
type Role string

// These are the roles. A dataset has at most one column of each role and name.
const (
	RoleX      Role = "x"      // the input, numbers
	RoleTokens Role = "tokens" // the input, integers for an embedding
	RoleClass  Role = "class"  // the target, one or more classes
	RoleY      Role = "y"      // the target, numbers
	RoleWeight Role = "weight" // the weight of the record in the loss
	RoleMask   Role = "mask"   // the weight of a named target in its loss; 0 if it is missing
	// RoleScaling holds a scale and a shift for each column of the target: see Target.Scaled.
	RoleScaling Role = "scaling"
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

// Bytes returns the size of the column in one record; the maximum if it is variable.
func (p Plane) Bytes() int { return p.Count * p.Type.Size() }

// Input describes one record as a network sees it.
type Input struct {
	// Shape is the shape of one record: (channels, height, width), (features) or (time).
	Shape []int `json:"shape"`
	// Tokens is the size of the vocabulary; 0 means that the input consists of numbers.
	Tokens int    `json:"tokens,omitempty"`
	Target Target `json:"target"`
	// Features replace Shape and Tokens if the inputs are named, and Targets replace Target.
	Features []Feature `json:"features,omitempty"`
	Targets  []Target  `json:"targets,omitempty"`
}

// Feature is a named input.
type Feature struct {
	Name string `json:"name"`
	// Columns names the columns of Fit.Columns that it encodes, in order.
	Columns []string `json:"columns"`
	// Shape and Tokens are as in Input. If Variable is set, Shape[0] is the maximum length.
	Shape    []int `json:"shape"`
	Tokens   int   `json:"tokens,omitempty"`
	Variable bool  `json:"variable,omitempty"`
	// Unpooled is the number of first positions that pooling leaves out.
	Unpooled int `json:"unpooled,omitempty"`
}

// Target describes what the network predicts.
type Target struct {
	// Kind is "class" (integers below Classes), "value" (numbers) or "" (none).
	Kind    string `json:"kind,omitempty"`
	Classes int    `json:"classes,omitempty"`
	// Shape is the shape of one record's target; it is empty for a single class.
	Shape []int `json:"shape,omitempty"`
	// Name identifies one of Input.Targets. It is the name of its column in Fit.Target.
	Name string `json:"name,omitempty"`
	// Along names a feature of variable length if the target has a value for each of its positions.
	Along string `json:"along,omitempty"`
	// Scaled, unless it is 0, is the number of columns of a target that each record scales in its own
	// way: y*scale + shift has the units of the file. The columns are the last axis.
	Scaled int `json:"scaled,omitempty"`
	// Incomplete means that some numbers of a record's target may be missing, and are then NaN. Missing
	// classes are marked by a plane of RoleMask, which has a 0 for each.
	Incomplete bool `json:"incomplete,omitempty"`
}

// These are the kinds of targets.
const (
	Class = "class"
	Value = "value"
)

// RecordBytes returns the stored size of one record; the mean if it is variable.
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
	seen, input := map[Plane]bool{}, false
	for i, p := range m.Planes {
		key := Plane{Role: p.Role, Name: p.Name}
		if p.Type.Size() == 0 || p.Count <= 0 || p.Count > math.MaxInt32/4 || seen[key] {
			bad("plane %d: %q of %d %q: the type is unknown, the size is 0, or another plane has the same role", i, p.Role, p.Count, p.Type)
		}
		if p.Total < 0 || p.Longest < 0 || p.Longest > p.Count {
			bad("plane %d: %d numbers, at most %d in a record: expected 0 to %d in a record", i, p.Total, p.Longest, p.Count)
		}
		seen[key], input = true, input || p.Role == RoleX || p.Role == RoleTokens
	}
	if !input {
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

// These constants bound the results of Cut and WindowFor. Small datasets still get
// enough shards to be mixed between lanes, and large ones few enough to keep the manifest
// small.
const (
	minShardBytes = 16 << 10
	maxShardBytes = 64 << 20
	aimShards     = 128
	windowBytes   = 64 << 20
	minWindow     = 1 << 8
	maxWindow     = 1 << 20
)

// Cut divides records of recordBytes each into about 128 shards, each from 16 KiB to 64
// MiB, but with at least one record. Their sizes differ by at most one record. The
// checksums are left empty.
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

// WindowFor returns the window for records of recordBytes each: 64 MiB of them, but at
// least 256 and at most 2^20 records.
func WindowFor(recordBytes int64) int64 {
	return min(max(windowBytes/max(recordBytes, 1), minWindow), maxWindow)
}
