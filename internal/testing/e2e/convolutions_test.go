package e2e

import (
	"bytes"
	"fmt"
	"image"
	"image/png"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// residualJob is just wide enough to get int8 convolutions by default.
const residualJob = `name: residual
version: "0.12"
data: {format: images, train: photos, size: 12, normalise: true}
model:
  - conv2d: {filters: 64, kernel: 2, stride: 2}
  - residual: [{conv2d: {filters: 64, same: true}}, batch_norm, relu]
  - conv2d: {filters: 64, stride: 2, padding: 1}
  - global_avg_pool
  - dense
loss: cross_entropy
optimizer: adam
steps: 6
global_batch: 16
lanes: 8
`

func TestOneHashWithInt8Convolutions(t *testing.T) {
	tier.From(t, tier.All)
	t.Parallel()

	dir, random := t.TempDir(), rand.NewChaCha8([32]byte{})
	for i := range 40 {
		photo := image.NewGray(image.Rect(0, 0, 12, 12))
		_, err := random.Read(photo.Pix)
		noError(t, err)

		var file bytes.Buffer
		noError(t, png.Encode(&file, photo))
		hubtest.Write(t, dir, fmt.Sprintf("photos/%d/%d.png", i%2, i), file.String())
	}
	hubtest.Write(t, dir, "job.yaml", residualJob)
	path := filepath.Join(dir, "job.yaml")

	c := newMixedCluster(t, withoutFiles(t))
	if out, err := c.lockstep("validate", path); err != nil || !strings.Contains(out, "precision: mixed") {
		t.Fatalf("the job should get mixed precision: %v\n%s", err, out)
	}
	c.oneHash(path)

	one, eight := trainFile(t, path, nil, "--workers", "1"), trainFile(t, path, nil, "--workers", "8")
	if one.WeightsSHA256 != eight.WeightsSHA256 {
		t.Errorf("weights %s on eight workers, but %s on one", eight.WeightsSHA256, one.WeightsSHA256)
	}
}
