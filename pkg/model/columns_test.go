package model_test

import (
	"bytes"
	"fmt"
	"image"
	"image/png"
	"math"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// trainOnColumns trains on a table whose labels tell weekends, light photos and the tag "sale". It
// returns the model as it was stored, and the table.
func trainOnColumns(t *testing.T, text string) (*model.Model, string) {
	t.Helper()
	dir, table := t.TempDir(), "day,tags,photo,note,size,labels\n"
	for name, level := range map[string]byte{"dark": 0, "light": 255} {
		var file bytes.Buffer
		if err := png.Encode(&file, &image.Gray{Pix: []byte{level}, Stride: 1, Rect: image.Rect(0, 0, 1, 1)}); err != nil {
			t.Fatal(err)
		}
		hubtest.Write(t, dir, name+".png", file.String())
	}
	for i := range 84 {
		day := time.Date(2024, 1, 1+i, 0, 0, 0, 0, time.UTC) // from a Monday
		labels := strings.Repeat("weekend|", i%7/5) + strings.Repeat("light|", i%2) + strings.Repeat("sale", i%3/2)
		table += fmt.Sprintf("%s,%s,%s.png,note %d,%d,%s\n", day.Format(time.DateOnly), []string{"", "new", "new|sale"}[i%3], []string{"dark", "light"}[i%2], i%2, i%7, labels)
	}
	hubtest.Write(t, dir, "t.csv", table)
	text = "name: columns\noptimizer: {adam: {lr: 0.1}}\nepochs: 30\nglobal_batch: 28\nlanes: 1\n" + text
	j := checked(prepare.New(t.Context(), checked(job.Decode("job.yaml", []byte(text), nil))(t), dir))(t)
	hubtest.Write(t, dir, "m.safetensors", string(fileOf(t, fineTune(t, j, j.Plan))))
	m := checked(model.Open(filepath.Join(dir, "m.safetensors"), model.Options{Threads: 1}))(t)
	t.Cleanup(func() { m.Close() })
	return m, filepath.Join(dir, "t.csv")
}

// explainRow explains a row of a table, and checks that the effects add up.
func explainRow(t *testing.T, m *model.Model, table string, row int64, class string) model.Explanation {
	t.Helper()
	for x, err := range m.Explain(t.Context(), checked(m.StreamFile(table))(t), class) {
		if err != nil {
			t.Fatal(err)
		}
		if x.Record < row {
			continue
		}
		sum := 0.0
		for _, e := range x.Effects {
			sum += e.Size
		}
		if math.Abs(sum-x.Change) > 0.01 {
			t.Errorf("effects %v add up to %v, want %v", x.Effects, sum, x.Change)
		}
		return x
	}
	t.Fatal("the table has too few rows")
	return model.Explanation{}
}

func TestDatesListsAndImagesPredictLabels(t *testing.T) {
	const network = `
data:
  {format: csv, train: t.csv, target: labels, columns: {day: date, tags: list, photo: image, labels: list},
   inputs: {features: [day, tags], pixels: photo}, image: {size: 2}}
model: [{flatten: {from: pixels, name: flat}}, {concat: {from: [features, flat]}}, {dense: {units: 3, name: out}}]
`
	for _, loss := range []string{"loss: binary_cross_entropy", "outputs: [{from: out, loss: binary_cross_entropy}]"} {
		m, table := trainOnColumns(t, network+loss)
		names := func(p model.Prediction) (all []string) {
			for i, label := range m.Outputs()[0].Labels {
				if p.Values[i] > 0.5 {
					all = append(all, label)
				}
			}
			if len(all) != len(p.Labels) {
				t.Errorf("labels %v for the probabilities %v", p.Labels, p.Values)
			}
			return all
		}
		for p, err := range m.PredictFile(t.Context(), table, "labels") {
			if err != nil || len(names(p)) != len(strings.FieldsFunc(p.Kept[0], func(r rune) bool { return r == '|' })) {
				t.Fatalf("line %d has %v, but is predicted as %v, error %v", p.Line, p.Kept, p.Labels, err)
			}
		}
		saturday := map[string]any{"day": time.Date(2024, 3, 30, 0, 0, 0, 0, time.UTC), "tags": []string{"new", "sale"}, "photo": image.NewGray(image.Rect(0, 0, 5, 5))}
		if got := fmt.Sprint(names(checked(m.Predict(saturday))(t)[0])); got != "[sale weekend]" {
			t.Errorf("a dark photo of a sale on a Saturday has the labels %s", got)
		}
		for column, label := range []string{"weekend", "sale", "light"} {
			x := explainRow(t, m, table, 5, label) // it has all three
			for i, e := range x.Effects {
				if x.Of != label || len(x.Effects) != 3 || i != column && e.Size >= x.Effects[column].Size {
					t.Errorf("%s is explained as %s by %+v", label, x.Of, x.Effects)
				}
			}
		}
	}
}

func TestNumbersBesideTextsAreExplained(t *testing.T) {
	m, table := trainOnColumns(t, `
data: {format: csv, train: t.csv, target: photo, length: 3, missing: zero, columns: {day: ignore, labels: ignore, tags: text, note: text, photo: category}}
model: [{embedding: 4}, flatten, {dense: 2}]
loss: cross_entropy`)
	x := explainRow(t, m, table, 1, "")
	var got []string
	for _, e := range x.Effects {
		got = append(got, e.Column+":"+e.Name+":"+e.Value)
	}
	if want := "[tags:new: note:note: note:1: :size:1]"; fmt.Sprint(got) != want || x.Class != "light.png" {
		t.Errorf("%s is explained by %v, want %s", x.Class, got, want)
	}
}
