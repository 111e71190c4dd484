package lockstep_test

import (
	"errors"
	"fmt"
	"image"
	"image/color"
	"image/png"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/lockstep"
)

// A job that asks for more workers than the process has trains on those, with the model that it would have on all.
// For a pretrained model, workers.min raises the default of lanes.
func TestFewerWorkersThanTheJobAsksFor(t *testing.T) {
	tier.From(t, tier.CI)
	dir := table(t)
	resnet, err := filepath.Abs("../../internal/models/pretrained/testdata/resnet")
	if err != nil {
		t.Fatal(err)
	}
	for i := range 16 {
		var file strings.Builder
		pixels := image.NewRGBA(image.Rect(0, 0, 24, 24))
		pixels.Set(i, i, color.White)
		class := filepath.Join(dir, "images", fmt.Sprint(i%2))
		if err := errors.Join(png.Encode(&file, pixels), os.MkdirAll(class, 0o755)); err != nil {
			t.Fatal(err)
		}
		write(t, filepath.Join(class, fmt.Sprint(i, ".png")), file.String())
	}
	for _, text := range []string{
		sides + "workers: {min: 4}\n",
		"name: images\ndata: {format: images, train: images, size: 24}\nmodel: [pretrained: '" + filepath.ToSlash(resnet) + "', dense]\nsteps: 2\nworkers: {min: 5}\n",
	} {
		file := filepath.Join(dir, "job.yaml")
		write(t, file, text)
		all, _ := train(t, lockstep.Job{File: file}, lockstep.Options{Workers: 5, Threads: 1})
		if one, _ := train(t, lockstep.Job{File: file}, lockstep.Options{Workers: 1}); one.SHA256 != all.SHA256 {
			t.Errorf("one worker gives %.8s, and five %.8s, for\n%s", one.SHA256, all.SHA256, text)
		}
	}
}
