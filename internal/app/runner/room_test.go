package runner

import (
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/job"
)

func TestManyImagesWithoutPreshuffleGetAWarning(t *testing.T) {
	const text = "name: a\ndata: {format: images, train: photos, size: 224}\nmodel: [flatten, dense]\n" +
		"loss: cross_entropy\noptimizer: sgd\nglobal_batch: 256\nlanes: 4\nepochs: 1\n"

	for set, want := range map[string]bool{
		"": true, "version=0.8": true, "version=0.9 preshuffle=false": true,
		"version=0.9": false, "model=auto": false, "preshuffle=true": false, "shuffle=none": false, "data.size=32": false, "lanes=256": false,
	} {
		spec, err := job.Reader{}.Decode("job.yaml", []byte(text), strings.Fields(set))
		if err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		warnOfWholeLanes(spec, "", 100_000, &out)
		if strings.Contains(out.String(), "`--set preshuffle=true`") != want {
			t.Errorf("%q: got %q", set, &out)
		}
	}
}
