package manifests

import (
	"bytes"
	"reflect"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

func manifest(split shard.Split, records int64, median float64) *shard.Manifest {
	return &shard.Manifest{
		Version: shard.Version, Format: "csv", Split: split, Records: records, Window: 1,
		Shards:  []shard.Shard{{Records: records, SHA256: strings.Repeat("0", 64)}},
		Planes:  []shard.Plane{{Role: shard.RoleX, Type: shard.F32, Count: 1, Name: emptyFit}},
		Fit:     shard.Fit{Columns: []shard.Column{{Name: emptyFit, Type: "number", Quantiles: []float64{0, median, 9}}}},
		Borders: map[string]float32{"a": 0.1, "fit": 0.5},
		Naive:   map[string]float64{"mae": float64(records)},
	}
}

func TestTogetherEqualsSeparately(t *testing.T) {
	want := []*shard.Manifest{manifest(shard.Train, 8, 1), manifest(shard.Test, 2, 1), nil, manifest(shard.Validation, 3, 2)}
	texts := Encode(want[0], want[1:]...)
	for i, m := range want {
		if m == nil && texts[i] != nil || m != nil && !bytes.Equal(texts[i], m.Encode()) {
			t.Errorf("manifest %d is encoded as %s", i, texts[i])
		}
	}
	got, err := Decode(texts[0], texts[1:]...)
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("decoded %+v, %v", got, err)
	}
	if &got[0].Fit.Columns[0] != &got[1].Fit.Columns[0] {
		t.Error("the shared fit was decoded twice")
	}
	if got, err = Decode(append([]byte(" "), texts[0]...), texts[1:]...); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("with another layout: decoded %+v, %v", got, err)
	}
	for _, bad := range [][]byte{texts[1][:len(texts[1])-1], []byte("{}"), bytes.Replace(texts[1], []byte("naive"), []byte("newer"), 1)} {
		if _, err := Decode(texts[0], bad); err == nil {
			t.Errorf("accepted %s", bad)
		}
	}
}
