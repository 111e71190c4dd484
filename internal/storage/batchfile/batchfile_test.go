package batchfile

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"
)

func example(t testing.TB, x string) Batch {
	b, err := Encode(len(x), []Array{
		{Name: "y", DType: "U8", Shape: []int{}, Bytes: 1, Data: []byte("0123456789")},
		{Name: "x", DType: "U8", Shape: []int{1}, Bytes: 1, Data: []byte(x)},
	})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func readAll(from *bytes.Buffer) (records string, err error) {
	var r Reader
	if err := r.ReadHeader(from); err != nil {
		return "", err
	}
	_, _ = r.Arrays() // must not panic

	for from.Len() > 0 {
		record, err := r.ReadRecord(from)
		if err != nil {
			return "", err
		}
		records += string(record)
	}
	return records, nil
}

func TestCopyLanes(t *testing.T) {
	shard := bytes.NewReader(slices.Concat(example(t, "a"), example(t, "bcdefgh")))
	for index, want := range []string{"a0", "d2g5b0e3h6"} {
		var out bytes.Buffer
		copied := CopyLanes(&out, shard, index, Lanes{Firsts: []uint32{2, 0}, Count: 3})
		if got, err := readAll(&out); got != want || err != nil || copied != nil {
			t.Errorf("batch %d: %q, want %q: %v, %v", index, got, want, copied, err)
		}
	}
}

func TestEveryDamageIsFound(t *testing.T) {
	for _, intact := range []Batch{example(t, "abc"), packedExample(t)} {
		for at := range intact {
			b := slices.Clone(intact)
			all := Lanes{Firsts: []uint32{0}, Count: 1}
			cut := CopyLanes(io.Discard, bytes.NewReader(b[:at]), 0, all)
			b[at] ^= 1
			flipped := CopyLanes(io.Discard, bytes.NewReader(b), 0, all)
			_, read := readAll(bytes.NewBuffer(b))

			if !errors.Is(cut, ErrDamaged) || !errors.Is(flipped, ErrDamaged) || !errors.Is(read, ErrDamaged) {
				t.Errorf("byte %d of %d: %v; %v; %v", at, len(b), cut, flipped, read)
			}
		}
	}
}

// Model files record the digest, so it must never change. Python's hashlib gives this value.
func TestDigestIsPinned(t *testing.T) {
	var c Chain
	c.Add(example(t, "a").Digest())
	c.Add(example(t, "bc").Digest())
	if got := c.All.String(); got != "42accebfbb8ab67dc43da1c74f0b6e880864393c5bd15cfd9fa6d676b963957b" {
		t.Error(got)
	}
}

// What a coordinator passes on, a worker can read.
func FuzzCopyLanes(f *testing.F) {
	f.Add([]byte(slices.Concat(example(f, "a"), example(f, "bcd"))), uint8(1), uint32(0))
	f.Add([]byte(slices.Concat(packedExample(f), packedExample(f))), uint8(1), uint32(1))
	f.Fuzz(func(t *testing.T, shard []byte, index uint8, first uint32) {
		var out bytes.Buffer
		if CopyLanes(&out, bytes.NewReader(shard), int(index), Lanes{Firsts: []uint32{first}, Count: 2}) != nil {
			return
		}
		if _, err := readAll(&out); err != nil {
			t.Error(err)
		}
	})
}
