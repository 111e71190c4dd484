package npy

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/format/cell"
)

// dtype is a parsed NumPy element type.
type dtype struct {
	kind  byte // kind is NumPy's letter for the type: b, i, u, f, S, U, M (datetime64), m (timedelta64) or V (padding).
	size  int  // in bytes
	order binary.ByteOrder
	unit  string // unit is the unit of a datetime64 or timedelta64, such as "ns".
	kept  bool   // kept is true if durations keep the unit in which they are stored, instead of being converted to seconds.
}

// typeCode matches a NumPy type code such as <f8, |S12 or <M8[ns].
var typeCode = regexp.MustCompile(`^([<>|=]?)([a-zA-Z])(\d{0,7})(?:\[(Y|M|W|D|h|m|s|ms|us|ns)\])?$`)

func parseType(code string) (dtype, error) {
	unsupported := fmt.Errorf("has the dtype %.40q, which is not supported; convert it with astype(float)", code)
	m := typeCode.FindStringSubmatch(code)
	if m == nil {
		return dtype{}, unsupported
	}
	t := dtype{kind: m[2][0], order: binary.LittleEndian, unit: m[4]}
	if m[1] == ">" {
		t.order = binary.BigEndian
	}
	t.size, _ = strconv.Atoi(m[3]) // Ignore the error: the code for Python objects has no size.
	var sizes []int
	switch t.kind {
	case 'O':
		return t, errors.New("holds pickled Python objects, which are never loaded; convert them with astype(float) or astype(str), or save the table as Parquet")
	case 'U':
		t.size *= 4
		return t, nil
	case 'S', 'V':
		return t, nil
	case 'b':
		sizes = []int{1}
	case 'i', 'u':
		sizes = []int{1, 2, 4, 8}
	case 'f':
		sizes = []int{2, 4, 8}
	case 'M', 'm':
		sizes = []int{8}
	}
	if !slices.Contains(sizes, t.size) {
		return t, unsupported
	}
	return t, nil
}

// append decodes one stored value from b, and appends its text to dst.
func (t dtype) append(dst, b []byte) []byte {
	switch t.kind {
	case 'S':
		return append(dst, bytes.TrimRight(b, "\x00")...)
	case 'U':
		for ; len(b) > 0 && t.order.Uint32(b) != 0; b = b[4:] {
			dst = utf8.AppendRune(dst, rune(t.order.Uint32(b)))
		}
		return dst
	}
	bits := t.bits(b)
	signed := int64(bits) << (64 - 8*t.size) >> (64 - 8*t.size)
	switch {
	case t.kind == 'b':
		return cell.AppendBool(dst, bits != 0)
	case t.kind == 'u':
		return strconv.AppendUint(dst, bits, 10)
	case t.kind == 'f' && t.size == 2:
		return cell.AppendFloat16(dst, uint16(bits))
	case t.kind == 'f' && t.size == 4:
		return cell.AppendFloat(dst, float64(math.Float32frombits(uint32(bits))), 32)
	case t.kind == 'f':
		return cell.AppendFloat(dst, math.Float64frombits(bits), 64)
	// This is NaT ("not a time"), NumPy's missing value for times and durations.
	case t.kind != 'i' && signed == math.MinInt64:
		return dst
	case t.kind == 'M':
		return cell.AppendTime(dst, timeOf(signed, t.unit))
	case t.kind == 'm' && t.unit != "" && !t.kept:
		return cell.AppendSeconds(dst, signed, units[t.unit])
	}
	return strconv.AppendInt(dst, signed, 10)
}

// units maps each timedelta64 unit to its length. Years and months have their average length, as in NumPy.
var units = map[string]time.Duration{"Y": 31556952 * time.Second, "M": 2629746 * time.Second, "W": 7 * 24 * time.Hour, "D": 24 * time.Hour,
	"h": time.Hour, "m": time.Minute, "s": time.Second, "ms": time.Millisecond, "us": time.Microsecond, "ns": time.Nanosecond}

func (t dtype) bits(b []byte) uint64 {
	switch t.size {
	case 1:
		return uint64(b[0])
	case 2:
		return uint64(t.order.Uint16(b))
	case 4:
		return uint64(t.order.Uint32(b))
	}
	return t.order.Uint64(b)
}

// timeOf returns the time that is n units after the Unix epoch.
func timeOf(n int64, unit string) time.Time {
	switch unit {
	case "Y":
		return time.Date(1970+int(n), 1, 1, 0, 0, 0, 0, time.UTC)
	case "M":
		return time.Date(1970, time.Month(1+n), 1, 0, 0, 0, 0, time.UTC)
	case "W":
		return time.Unix(n*7*86400, 0)
	case "D":
		return time.Unix(n*86400, 0)
	case "h":
		return time.Unix(n*3600, 0)
	case "m":
		return time.Unix(n*60, 0)
	case "s":
		return time.Unix(n, 0)
	case "ms":
		return time.UnixMilli(n)
	case "us":
		return time.UnixMicro(n)
	}
	return time.Unix(0, n)
}
