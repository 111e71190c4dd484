package resolve_test

import (
	"encoding/binary"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

func TestOnlyNewJobsBeyondAWindowArePreshuffled(t *testing.T) {
	tier.From(t, tier.CI)
	const records = 1<<20 + 2
	const text = "name: test\ndata: {format: idx, train: {images: images, labels: labels}}\nmodel: [flatten, dense]\n" +
		"loss: cross_entropy\noptimizer: sgd\nglobal_batch: 8\nlanes: 1\nepochs: 1\n"

	root, sorted, count := t.TempDir(), make([]byte, records), binary.BigEndian.AppendUint32(nil, records)
	for i := range sorted {
		sorted[i] = byte(i / (records/10 + 1))
	}
	noError(t, os.WriteFile(filepath.Join(root, "labels"), slices.Concat([]byte{0, 0, 8, 1}, count, sorted), 0o600))
	noError(t, os.WriteFile(filepath.Join(root, "images"), slices.Concat([]byte{0, 0, 8, 3}, count, []byte{0, 0, 0, 1, 0, 0, 0, 1}, sorted), 0o600))

	reader := job.Reader{Decoding: dataset.Decoding{Cache: t.TempDir()}}
	read := func(text, sets string) *prepare.Job {
		spec, err := reader.Decode("job.yaml", []byte(text), strings.Fields(sets))
		noError(t, err)
		return resolveScaled(t, root, spec)
	}

	for _, c := range []struct {
		sets                string
		edition             int
		preshuffled, warned bool
	}{
		{"resolved=true", 9, false, true},
		{"resolved=true lanes=2", 9, false, false},
		{"resolved=true preshuffle=true", 11, true, false},
		{"", 11, true, false},
		{"shuffle=lane", 11, true, false},
		{"edition=10", 11, true, false},
		{"edition=9", 9, false, true},
		{"edition=11 preshuffle=true", 11, true, false},
		{"preshuffle=false", 9, false, true},
		{"shuffle=none", 9, false, false},
		{"shuffle=none preshuffle=true", 11, false, false},
		{"draws=2", 9, false, false},
		{"data.train.take=200000", 9, false, false},
		{"data.train.take=200000 preshuffle=false", 9, false, false},
	} {
		j := read(text, c.sets)
		warned := slices.ContainsFunc(j.Warnings(), func(w dataset.Warning) bool { return w.Field == "preshuffle" })
		if impliedEdition(t, j.Spec) != c.edition || j.Train.Manifest.Preshuffled != c.preshuffled || warned != c.warned {
			t.Errorf("%+v: edition %d, preshuffled %v, warned %v", c, impliedEdition(t, j.Spec), j.Train.Manifest.Preshuffled, warned)
		}
		if notes := strings.Join(j.Notes(), "\n"); warned && !strings.Contains(notes, "`--set edition=11`") {
			t.Errorf("%s: the remedy lacks the edition: %s", c.sets, notes)
		}

		for _, stored := range []string{string(j.Spec.Text()), string(j.Spec.File())} {
			if again := read(stored, ""); !maps.Equal(hashed(t, again), hashed(t, j)) {
				t.Errorf("%s: the stored job\n%s\nbecomes\n%s", c.sets, stored, again.Spec.Canonical())
			}
		}
	}
}
