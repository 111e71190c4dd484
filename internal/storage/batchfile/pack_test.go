package batchfile

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

// floats returns an array whose equal parts have some different values each. Among them are both zeros, and NaNs.
func floats(random *rand.Rand, name string, records int, shape []int, different ...int) Array {
	a := Array{Name: name, DType: "F32", Shape: shape, Bytes: 4}
	for _, length := range shape {
		a.Bytes *= length
	}

	var palettes [][]uint32
	for _, n := range different {
		palette := []uint32{0, 1 << 31, 0x7fc00000, 0x7fc00001, 0xffffffff}
		for len(palette) < n {
			if value := random.Uint32(); !slices.Contains(palette, value) {
				palette = append(palette, value)
			}
		}
		palettes = append(palettes, palette[:n])
	}

	part := a.Bytes / 4 / len(palettes)
	for record := range records {
		for _, palette := range palettes {
			for i := range part {
				index := record*part + i // all values occur, if there is room
				if index >= len(palette) {
					index = random.IntN(len(palette))
				}
				a.Data = binary.LittleEndian.AppendUint32(a.Data, palette[index])
			}
		}
	}
	return a
}

func encode(t testing.TB, records int, arrays ...Array) Batch {
	t.Helper()
	b, err := Encode(records, arrays)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func packedExample(t testing.TB) Batch {
	x := floats(rand.New(rand.NewPCG(1, 1)), "x", 2, []int{3, 4, 4}, 2, 32, 3)
	return encode(t, 2, x, Array{Name: "y", DType: "U8", Shape: []int{}, Bytes: 1, Data: []byte("01")})
}

// released returns a batch as release 0.8 has encoded it, and its records. The arrays are sorted.
func released(records int, arrays []Array) (b Batch, all []byte) {
	layout, _ := json.Marshal(arrays)
	var body []byte
	for i := range records {
		var record []byte
		for _, a := range arrays {
			record = append(record, a.Data[i*a.Bytes:][:a.Bytes]...)
		}
		all = append(all, record...)
		body = binary.LittleEndian.AppendUint32(append(body, record...), checksum(record))
	}

	counts, _ := binary.Append(nil, binary.LittleEndian, []uint32{uint32(records), uint32(len(all) / records), uint32(len(layout))})
	digest := sha256.Sum256(slices.Concat(counts, layout, all))
	header := slices.Concat(counts, digest[:], layout)
	return append(binary.LittleEndian.AppendUint32(header, checksum(header)), body...), all
}

// checkLossless compares what a worker reads with the same batch without lookup tables.
func checkLossless(t *testing.T, records int, arrays []Array) Batch {
	t.Helper()
	b := encode(t, records, arrays...)
	want, all := released(records, arrays)

	if got, err := readAll(bytes.NewBuffer(b)); got != string(all) || err != nil || b.Digest() != want.Digest() {
		t.Fatalf("the records or the digest differ: %v", err)
	}
	if len(b) > len(want) {
		t.Fatalf("packing makes %d bytes of %d", len(b), len(want))
	}
	return b
}

func TestPackingIsLossless(t *testing.T) {
	packed := 0
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		records := 1 + random.IntN(6)

		var arrays []Array
		for i := range 1 + random.IntN(4) {
			shape := []int{}
			for range random.IntN(4) {
				shape = append(shape, 1+random.IntN(24))
			}
			different := []int{1}
			if len(shape) > 0 {
				different = make([]int, shape[0])
			}
			for channel := range different {
				different[channel] = []int{1, 2, 5, 40, 255, 256, 257}[random.IntN(7)]
			}

			a := floats(random, fmt.Sprint("x", i), records, shape, different...)
			if random.IntN(4) == 0 {
				a.DType = "I32"
			}
			arrays = append(arrays, a)
		}

		if b := checkLossless(t, records, arrays); binary.LittleEndian.Uint32(b[8:])&packedFlag != 0 {
			packed++
		}
	}
	if packed < 50 || packed > 180 {
		t.Errorf("%d of 200 batches were packed; both kinds must be common", packed)
	}
}

func TestPackedSizes(t *testing.T) {
	const records = 2
	for name, c := range map[string]struct {
		shape, different []int
		bytes            int // of a record, without the header
	}{
		"a photo":            {[]int{3, 224, 224}, []int{256, 256, 256}, 3 * 224 * 224},
		"one value too many": {[]int{3, 64, 64}, []int{256, 257, 256}, (1 + 4 + 1) * 64 * 64},
		"a video":            {[]int{2, 2, 32, 32}, []int{256, 256, 256, 256}, 4 * 32 * 32},
		"a signal":           {[]int{2, 1000}, []int{256, 256}, 2000},
		"a gray image":       {[]int{40, 40}, []int{256}, 1600},
		"many channels":      {[]int{100, 4, 4}, []int{256}, 1600},
		"a table too large":  {[]int{300}, []int{256}, 1200},
	} {
		x := floats(rand.New(rand.NewPCG(1, 2)), "x", records, c.shape, c.different...)
		var r Reader
		if err := r.ReadHeader(bytes.NewReader(checkLossless(t, records, []Array{x}))); err != nil || r.storedBytes != c.bytes {
			t.Errorf("%s: a record has %d bytes, want %d: %v", name, r.storedBytes, c.bytes, err)
		}
	}
}

func TestHeaderHasAtMostMaxTables(t *testing.T) {
	var arrays []Array
	for i := range 2 * maxTables {
		arrays = append(arrays, floats(rand.New(rand.NewPCG(1, 3)), fmt.Sprintf("x%03d", i), 1, []int{2, 32}, 1, 32))
	}
	checkLossless(t, 1, arrays)
}

func FuzzPack(f *testing.F) {
	f.Add(bytes.Repeat([]byte("abcdefgh"), 120), uint8(1), uint8(2))
	f.Fuzz(func(t *testing.T, data []byte, moreRecords, moreChannels uint8) {
		records, channels := 1+int(moreRecords), 1+int(moreChannels)
		if width := len(data) / 4 / records / channels; width > 0 {
			checkLossless(t, records, []Array{{Name: "x", DType: "F32", Shape: []int{channels, 1, width}, Bytes: 4 * channels * width, Data: data}})
		}
	})
}

// The checksums are right here, as they are if a client sends nonsense.
func FuzzSpans(f *testing.F) {
	const recordBytes = 10
	for _, numbers := range [][]uint32{{2, 0, 2, 1, 77}, {2, 1, 77}, {10, 0, 0, 0}, {3, 1, 77}, {1 << 30, 1, 77, 10, 0}, {2, 257}, {2, 2, 77}, {10}} {
		spans, _ := binary.Append(nil, binary.LittleEndian, numbers)
		f.Add(spans)
	}

	f.Fuzz(func(t *testing.T, spans []byte) {
		b := appendHeader(nil, 1, recordBytes, Digest{}, []byte("[]"), append(binary.LittleEndian.AppendUint32(nil, uint32(len(spans))), spans...))
		var r Reader
		if err := r.ReadHeader(bytes.NewReader(b)); err != nil {
			if !errors.Is(err, ErrDamaged) {
				t.Error(err)
			}
			return
		}

		record := bytes.Repeat([]byte{0xff}, r.storedBytes)
		b = binary.LittleEndian.AppendUint32(append(b, record...), checksum(record))
		if got, err := readAll(bytes.NewBuffer(b)); err != nil || len(got) != recordBytes {
			t.Errorf("%q: %v", got, err)
		}
	})
}

func BenchmarkPhoto(b *testing.B) {
	const records = 32
	x := floats(rand.New(rand.NewPCG(1, 2)), "x", records, []int{3, 224, 224}, 256, 256, 256)
	for i := 0; i < len(x.Data); i += 4 { // as ToTensor and Normalize make them
		binary.LittleEndian.PutUint32(x.Data[i:], math.Float32bits((float32(x.Data[i])/255-0.485)/0.229))
	}
	batch := encode(b, records, x)
	for name, run := range map[string]func(){
		"encode": func() { encode(b, records, x) },
		"pack":   func() { pack(records, []Array{x}) },
		"read": func() {
			var r Reader
			from := bytes.NewReader(batch)
			for err := r.ReadHeader(from); err == nil; {
				_, err = r.ReadRecord(from)
			}
		},
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				run()
			}
			b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(b.N*records), "µs/photo")
		})
	}
}
