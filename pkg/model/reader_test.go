package model

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/jobinput/startmodel"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// Release 0.11 cannot read how such a model's data were split, so it would test a continued model on training rows.
func TestAModelWithNewFieldsNamesItsReaderAlsoWhenExported(t *testing.T) {
	dir := t.TempDir()
	noError(t, os.WriteFile(filepath.Join(dir, "t.csv"), []byte("x,y\n1,a\n2,b\n3,a\n4,b\n5,a\n6,b\n7,a\n8,b\n"), 0o600))

	for split, want := range map[string]string{"{fraction: 0.25}": "", "{fraction: 0.25, copies: together}": "0.12"} {
		m := untrainedModel(t, dir, "data: {format: csv, train: t.csv, target: y, columns: {y: category}, test: "+split+"}\nmodel: [{dense: 2}]")
		p := &Provenance{Edition: m.Job().Edition, Job: string(m.Job().Canonical())}
		trained := valueOf(p.Metadata(m.Job(), m.Data()))(t)
		if got := trained[startmodel.MetaReader]; got != want {
			t.Errorf("%s: the reader is %q, want %q", split, got, want)
		}

		stored := valueOf(job.Decode("model", []byte(trained[metaJob]), nil))(t)
		if stored.Has("edition") {
			t.Errorf("%s: the model states an edition:\n%s", split, trained[metaJob])
		}
		if got := valueOf(p.Metadata(stored, m.Data()))(t)[startmodel.MetaReader]; got != want {
			t.Errorf("%s: the reader of the export is %q, want %q", split, got, want)
		}
	}
}
