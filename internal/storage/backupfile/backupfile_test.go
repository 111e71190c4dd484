package backupfile

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"reflect"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
)

const snapshot = `{"v":1,"future":7,"jobs":[{"id":"a-1","number":1,"phase":"succeeded","future":8}]}`

// packForStrictReader writes the form that coordinators up to release 0.11 wrote for the commands of 0.3 to 0.5.
func packForStrictReader(s State) ([]byte, error) {
	s.TextsCRC = crc32.ChecksumIEEE(s.Texts.packed)
	attachment, err := json.Marshal(s)
	list := member([]byte(`{"v":1,"jobs":[{"id":"needs-release-0.6","phase":"failed"}]}`), nil)
	file := appendExtra(nil, subfieldID, member(attachment, nil))
	return append(appendExtra(file, textsID, s.Texts.packed), list...), err
}

var packers = map[string]func(State) ([]byte, error){"plain": State.Pack, "strict": packForStrictReader}

func TestStateSurvivesPacking(t *testing.T) {
	long := &blobstore.List{Root: "/"}
	for i := range 2500 { // more than one extra field holds
		long.Files = append(long.Files, blobstore.Entry{File: blobstore.File{SHA256: fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, i)))}})
	}
	for _, want := range []State{{Snapshot: []byte(snapshot)}, {Snapshot: []byte(snapshot), Lists: []*blobstore.List{long}}} {
		for form, pack := range packers {
			file, packed := pack(want)
			if got, err := Unpack(file); packed != nil || err != nil || !reflect.DeepEqual(got, want) {
				t.Fatalf("%s: %s, %d lists, %v, %v", form, got.Snapshot, len(got.Lists), packed, err)
			}
			flipped := bytes.Clone(file)
			flipped[40] ^= 1
			for _, damaged := range [][]byte{nil, file[:len(file)/2], file[:len(file)-1], flipped} {
				if _, err := Unpack(damaged); err == nil {
					t.Errorf("%s: %d damaged bytes of %d were read", form, len(damaged), len(file))
				}
			}
		}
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
