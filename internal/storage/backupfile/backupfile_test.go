package backupfile

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
)

const snapshot = `{"v":1,"future":7,"jobs":[{"id":"a-1","number":1,"phase":"succeeded","future":8}]}`

func TestStateSurvivesPacking(t *testing.T) {
	long := &blobstore.List{Root: "/"}
	for i := range 2500 { // more than one extra field holds
		long.Files = append(long.Files, blobstore.Entry{File: blobstore.File{SHA256: fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, i)))}})
	}
	for _, want := range []State{{Snapshot: []byte(snapshot)}, {Snapshot: []byte(snapshot), Lists: []*blobstore.List{long}}} {
		for _, strict := range []bool{false, true} {
			file, packed := want.Pack(strict)
			if got, err := Unpack(file); packed != nil || err != nil || !reflect.DeepEqual(got, want) {
				t.Fatalf("strict %v: %s, %d lists, %v, %v", strict, got.Snapshot, len(got.Lists), packed, err)
			}
			flipped := bytes.Clone(file)
			flipped[40] ^= 1
			for _, damaged := range [][]byte{nil, file[:len(file)/2], file[:len(file)-1], flipped} {
				if _, err := Unpack(damaged); err == nil {
					t.Errorf("strict %v: %d damaged bytes of %d were read", strict, len(damaged), len(file))
				}
			}
		}
	}
}

// Commands of earlier releases find the jobs, and their coordinators cannot restore the list.
func TestReleasedCommandsReadTheListOfJobs(t *testing.T) {
	file, packed := State{Snapshot: []byte(snapshot)}.Pack(true)
	text, err := gzip.NewReader(bytes.NewReader(file))
	if err := errors.Join(packed, err); err != nil {
		t.Fatal(err)
	}
	var known struct {
		V    int
		Jobs []struct {
			ID, Phase string
			Number    uint64
			At        time.Time `json:"submitted_at"`
		}
	}
	d := json.NewDecoder(text)
	d.DisallowUnknownFields()
	if err := d.Decode(&known); err != nil || d.More() || known.V != 1 || len(known.Jobs) != 2 || known.Jobs[1].ID != "a-1" || known.Jobs[1].Phase != "succeeded" {
		t.Errorf("%+v, %v", known, err)
	}
	if _, err := json.Marshal(known); err == nil {
		t.Error("the list can be encoded again")
	}
}

func TestContinues(t *testing.T) {
	const ids, jobs, revoked = `"ids":["a"]`, `"jobs":[{"id":"j-1","key":"j-1.x"}]`, `"revoked":[{"name":"anna","at":"2026-01-02T00:00:00Z"}]`
	index := func(fields [3]string) Index {
		x, err := State{Snapshot: []byte("{" + fields[0] + "," + fields[1] + "," + fields[2] + "}")}.Index()
		if err != nil {
			t.Fatal(err)
		}
		return x
	}
	for next, want := range map[[3]string]bool{
		{ids, jobs, revoked}:                                                   true,
		{`"ids":["b","a"]`, jobs, revoked}:                                     true,
		{ids, `"deleted":["j-1.x"]`, revoked}:                                  true,
		{`"ids":["b"]`, jobs, revoked}:                                         false,
		{ids, `"jobs":[{"id":"j-1","key":"j-1.y"}]`, revoked}:                  false,
		{ids, jobs, `"revoked":[{"name":"anna","at":"2026-01-01T00:00:00Z"}]`}: false,
	} {
		if got := index(next).Continues(index([3]string{ids, jobs, revoked})); got != want {
			t.Errorf("%s: %t", next, got)
		}
	}
}
