package parquetfile

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"
)

// featured returns the names and the first row of a file with metadata, after ApplyFeatures.
func featured(t *testing.T, metadata string) (string, error) {
	type image struct {
		Bytes []byte `parquet:"bytes,optional"`
		Path  string `parquet:"path,optional"`
	}
	type row struct {
		A, B        image
		Label, None int64
		Tags        []int32 `parquet:",list"`
		Text        string
	}
	var b bytes.Buffer
	w := parquet.NewGenericWriter[row](&b, parquet.KeyValueMetadata(featuresKey, metadata))
	_, err := w.Write([]row{{image{[]byte("P5"), "a.pgm"}, image{nil, "b.png"}, 1, -1, []int32{1, 0}, "t"}})
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	return firstFeatured(t, b.Bytes())
}

func firstFeatured(t *testing.T, file []byte) (string, error) {
	r, err := Open(bytes.NewReader(file), int64(len(file)))
	if err != nil {
		t.Fatalf("metadata must not keep a file from being read as it is stored: %v", err)
	}
	if err := r.ApplyFeatures(); err != nil {
		return "", err
	}
	fields, err := r.Next()
	return strings.Join(slices.Concat(r.Names(), fields), "|"), err
}

const (
	classLabel  = `{"_type": "ClassLabel", "names": ["no", " yes"]}`
	allFeatures = `{"info": {"features": {"A": {"_type": "Image"}, "B": {"_type": "Image"}, "Label": ` + classLabel + `, "None": ` + classLabel +
		`, "Tags": {"_type": "Sequence", "feature": ` + classLabel + `}, "Text": ` + classLabel + `}}}`
)

func TestFeatures(t *testing.T) {
	for metadata, want := range map[string]string{
		allFeatures: `A|B|Label|None|Tags|Text|data:image/*;base64,UDU=|b.png|yes||["yes", "no"]|t`,
		`{"info": {"features": {"Tags": [` + classLabel + `], "Label": {"_type": "Image"}}}}`: `A.bytes|A.path|B.bytes|B.path|Label|None|Tags|Text|P5|a.pgm||b.png|1|-1|["yes", "no"]|t`,
		`{"info": {"features": {"Label": {"_type": "ClassLabel", "names": ["a"]}}}}`:          `"Label" has the class 1, but its metadata names only 1`,
		`{"info": {"features": {"Label": {"_type": "ClassLabel", "names": ["a", "a"]}}}}`:     "class 1 has an empty or duplicate name",
		`{"info": `: "not in the JSON format of the datasets library",
	} {
		if got, err := featured(t, metadata); got != want && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: read %s, %v; want %s", metadata, got, err, want)
		}
	}
}

func TestFeaturesOfTheDatasetsLibrary(t *testing.T) {
	file, err := os.ReadFile("../../data/dataset/testdata/tables/huggingface/nested-00000-of-00001.parquet")
	if err != nil {
		t.Fatal(err)
	}
	const want = `tags|meta.tag|meta.n|spans|large|["B-PER", "I-\"PER\"", "O"]|I-"PER"|1|[{"tag": 1, "n": 1}]|["O"]`
	if got, err := firstFeatured(t, file); got != want || err != nil {
		t.Errorf("read %s, %v", got, err)
	}
}

// checkFeatures requires that any metadata gives an error or a whole row, whose text it cannot change.
func checkFeatures(t *testing.T, metadata string) {
	if got, err := featured(t, metadata); err == nil && !strings.HasSuffix(got, "|t") || err != nil && strings.Contains(err.Error(), "runtime error") {
		t.Fatalf("%s: read %s, %v", metadata, got, err)
	}
}

func TestDamagedFeatures(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 300 {
		words := strings.Split(allFeatures, `"`)
		for range 3 {
			words[1+2*random.IntN(len(words)/2)] = words[1+2*random.IntN(len(words)/2)]
		}
		checkFeatures(t, strings.Join(words, `"`))
	}
}

func FuzzFeatures(f *testing.F) {
	f.Add(allFeatures)
	f.Add(`{"info": {"features": {"A": {"path": [[` + classLabel + `]], "_type": {}}}}}`)
	f.Fuzz(checkFeatures)
}
