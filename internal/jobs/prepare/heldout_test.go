package prepare_test

import (
	"bytes"
	"fmt"
	"image"
	"image/png"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

func TestRenamedImagesOfATableKeepTheirSplits(t *testing.T) {
	const text = "name: job\nmodel: [{flatten: {from: photo}}, {dense: 2}]\nloss: cross_entropy\noptimizer: adam\nepochs: 1\nglobal_batch: 8\n" +
		"data: {format: csv, train: t.csv, target: y, columns: {photo: image, y: category, id: ignore},\n" +
		"  inputs: {photo: [photo]}, test: {fraction: 0.2}}\n"

	// testIDs stores the same images below the given prefix, and returns the ids of the rows in the test set.
	testIDs := func(prefix string) []string {
		root := t.TempDir()
		var rows []string
		for id := range 50 {
			pixels, file := image.NewGray(image.Rect(0, 0, 4, 4)), new(bytes.Buffer)
			pixels.Pix[0] = byte(id)
			noError(t, png.Encode(file, pixels))
			name := fmt.Sprintf("%s%d.png", prefix, id)
			hubtest.Write(t, root, "photos/"+name, file.String())
			rows = append(rows, fmt.Sprintf("%d,%s,c%d", id, name, id%2))
		}
		j, err := resolveTable(t, root, text, "id,photo,y", rows)
		noError(t, err)
		return valuesBySplit(t, j, "id")[shard.Test]
	}

	before, after := testIDs("img"), testIDs("renamed")
	if len(before) != 10 {
		t.Errorf("%d of 50 rows are tested, want 10", len(before))
	}
	if !slices.Equal(before, after) {
		t.Errorf("the test rows are %v, and %v after the files were renamed", before, after)
	}
}

func TestShrunkTestSetGetsAWarning(t *testing.T) {
	root := t.TempDir()
	first, err := resolveTable(t, root, automaticTable, "a,b,y", measurements(1, 200))
	noError(t, err)
	trainTo(t, first, 1, "first.safetensors")

	for _, c := range []struct {
		overrides []string
		want      bool
	}{
		{nil, false},
		{[]string{"data.unseen.below=1"}, false},
		{[]string{"data.unseen.below=0.06"}, true}, // A model with many small classes has such a low bound.
	} {
		j, err := resolveTable(t, root, continuedTable, "a,b,y", measurements(2, 400), c.overrides...)
		noError(t, err)
		if warned := warningsOf(j, "the test set has only") != nil; warned != c.want {
			t.Errorf("%v: warned is %v with %d test records, want %v", c.overrides, warned, j.Test.Manifest.Records, c.want)
		}
	}
}
