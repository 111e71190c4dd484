package e2e

import (
	"bytes"
	"fmt"
	"image"
	"image/png"
	"os"
	"path/filepath"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// TestOneHashWithColumnTypes covers dates, lists, images, imputation, robust and quantile scaling,
// numbers beside texts, and a multi-label target. The images reach the workers with `lockstep submit`.
func TestOneHashWithColumnTypes(t *testing.T) {
	tier.From(t, tier.All)
	t.Parallel()
	dir := t.TempDir()
	noError(t, os.MkdirAll(filepath.Join(dir, "data", "photos"), 0o700))
	table := "day,tags,town,size,note,photo,labels,y\n"
	for i := range 96 {
		var photo bytes.Buffer
		noError(t, png.Encode(&photo, &image.Gray{Pix: []byte{byte(i), byte(7 * i), byte(i * i), 9}, Stride: 2, Rect: image.Rect(0, 0, 2, 2)}))
		noError(t, os.WriteFile(filepath.Join(dir, "data", "photos", fmt.Sprint(i, ".png")), photo.Bytes(), 0o600))
		table += fmt.Sprintf("2024-%02d-%02d %02d:30,t%d|t%d,town%d,%s,word%d of %d,photos/%d.png,%s,%s\n", 1+i%12, 1+i%28, i%24, i%3, i%5, i*i%11,
			[]string{"", "3", "-1", "900", "4.5"}[i%5], i%4, i%6, i, []string{"a|b", "b", "", "c"}[i%4], []string{"1", "2", "5", "", "3", "4", "2"}[i%7])
	}
	noError(t, os.WriteFile(filepath.Join(dir, "data", "t.csv"), []byte(table), 0o600))
	const common = `name: columns
optimizer: adam
global_batch: 24
lanes: 6
data:
  format: csv
  train: data/t.csv
  missing: median
  missing_indicator: true
  max_categories: 4
`
	c := newMixedCluster(t, withoutFiles(t))
	for name, text := range map[string]string{
		"labels": `  target: labels
  normalise: quantile
  columns: {day: date, tags: list, town: category, photo: image, labels: list}
  inputs: {features: [day, tags, town, size], pixels: photo}
  image: {size: 8}
model: [{conv2d: {filters: 4, from: pixels}}, {flatten: {name: flat}}, {concat: {from: [features, flat]}}, {dense: 3}]
loss: binary_cross_entropy
`,
		"robust": `  target: y
  normalise: robust
  columns: {day: date, tags: list, town: category, note: ignore, photo: ignore, labels: ignore}
model: [{dense: 8}, relu, {dense: 1}]
loss: mse
`,
		"tokens": `  target: y
  length: 4
  columns: {day: ignore, tags: text, town: category, note: text, photo: ignore, labels: ignore}
model: [{embedding: 4}, flatten, {dense: 1}]
loss: mse
`,
	} {
		file := filepath.Join(dir, name+".yaml")
		noError(t, os.WriteFile(file, []byte(common+text), 0o600))
		t.Run(name, func(t *testing.T) { c.in(t).oneHash(file) })
	}
}
