package job

import (
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/fedjob"
)

func TestFeedExcludesFields(t *testing.T) {
	for setting, want := range map[string]string{
		"edition=9; precision=mixed":                      "feed needs edition 10",
		"edition=9; precision=mixed; scale={machines: 2}": "needs edition 11",
		"draws=2":                         "Remove this setting or `feed`",
		"data.validation={fraction: 0.1}": "must be a separate file",
		"feed={}":                         "steps_per_epoch",
	} {
		_, err := Reader{}.Decode("job.yaml", []byte(fedjob.Text), strings.Split(setting, "; "))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", setting, err, want)
		}
	}
}
