package job

import (
	"strings"
	"testing"
)

func TestTableWithoutTargetIsNotTakenForImages(t *testing.T) {
	for _, file := range []string{"t.csv", "t.parquet", "T.XLSX", "t.npy"} {
		_, err := Decode("job.yaml", []byte("name: t\ndata: {train: "+file+"}\n"), nil)
		if err == nil || !strings.Contains(err.Error(), "target") {
			t.Errorf("%s: got %v, want an error that asks for the target", file, err)
		}
	}
}
