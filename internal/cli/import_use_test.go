package cli

import (
	"encoding/json"
	"fmt"
	"image"
	"image/png"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/oserr"
)

const foreignNetworks = "../format/onnx/testdata"

// golden reads a JSON file of the networks of other programs.
func golden(t *testing.T, name string, into any) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(foreignNetworks, name))
	if err == nil {
		err = json.Unmarshal(text, into)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// predictedLine is a line of predict --json --top all.
type predictedLine struct {
	File, Class string
	Classes     []struct {
		Class       string
		Probability float64
	}
}

func predictions(t *testing.T, args ...string) (all []predictedLine) {
	t.Helper()
	out, err := typed(t, append([]string{"predict", "--json", "--top", "all"}, args...)...)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(out) {
		var p predictedLine
		if err := json.Unmarshal([]byte(line), &p); err != nil {
			t.Fatal(err)
		}
		all = append(all, p)
	}
	return all
}

// probability returns what the model gives a class.
func (p predictedLine) probability(class string) float64 {
	for _, c := range p.Classes {
		if c.Class == class {
			return c.Probability
		}
	}
	return math.NaN()
}

// An imported network says of a folder of images, without folders of classes, what
// onnxruntime says.
func TestImportedNetworkReadsPictures(t *testing.T) {
	var outputs map[string][][]float64
	golden(t, "networks/outputs.json", &outputs)
	dir := t.TempDir()
	images, classes, to := filepath.Join(dir, "images"), filepath.Join(dir, "classes.txt"), filepath.Join(dir, "net")
	want := outputs["resnet18-dynamo.onnx"]
	splitStrip(t, filepath.Join(foreignNetworks, "networks", "pictures.png"), images, len(want))
	write(t, classes, "\ufeffant\r\nbee\r\ncat\r\ndog\r\neel\r\nfox\r\ngnu\r\nhen\r\nibis\r\njay\r\n")
	const half = "0.5019607843137255" // 128/255: the outputs are for pixels v/128 - 1
	said, err := typed(t, "import", filepath.Join(foreignNetworks, "networks", "resnet18-dynamo.onnx"), "--out", to, "--mean", half, "--std", half, "--classes", classes)
	if err != nil || !strings.HasSuffix(said, "apply it to images: lockstep predict "+to+".safetensors --records FOLDER\n") {
		t.Fatalf("%v\n%s", err, said)
	}
	names := strings.Fields("ant bee cat dog eel fox gnu hen ibis jay")
	for i, got := range predictions(t, to+".safetensors", "--records", images) {
		y := want[i]
		best := slices.Index(y, slices.Max(y))
		sum := 0.0
		for _, v := range y {
			sum += math.Exp(v - y[best])
		}
		if p := got.probability(names[best]); got.File != fmt.Sprintf("%d.png", i) || got.Class != names[best] || !(math.Abs(p-1/sum) <= 1e-4) {
			t.Errorf("%s: %s with %v, want %s with %v", got.File, got.Class, p, names[best], 1/sum)
		}
	}
}

// splitStrip writes the squares of an image, one below the other, as files.
func splitStrip(t *testing.T, strip, dir string, want int) {
	t.Helper()
	f, err := os.Open(strip)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	img, err := png.Decode(f)
	if err != nil {
		t.Fatal(err)
	}
	side := img.Bounds().Dx()
	if img.Bounds().Dy() != side*want {
		t.Fatalf("%s has %v; expected %d squares", strip, img.Bounds(), want)
	}
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	for i := range want {
		out, err := os.Create(filepath.Join(dir, fmt.Sprintf("%d.png", i)))
		if err != nil {
			t.Fatal(err)
		}
		square := image.NewRGBA(image.Rect(0, 0, side, side))
		for at := range side * side {
			square.Set(at%side, at/side, img.At(at%side, i*side+at/side))
		}
		if err := png.Encode(out, square); err != nil {
			t.Fatal(err)
		}
		if err := out.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// A classifier of scikit-learn is applied to a table whose columns have another order.
func TestImportedNetworkReadsTables(t *testing.T) {
	var all map[string]struct{ Input, Output []float64 }
	golden(t, "programs/sklearn.json", &all)
	want, to := all["pipeline"], filepath.Join(t.TempDir(), "net")
	said, err := typed(t, "import", filepath.Join(foreignNetworks, "programs", "pipeline.onnx"), "--out", to, "--columns", "a,b,c,d")
	if err != nil || !strings.HasSuffix(said, "--records new.csv\n") {
		t.Fatalf("%v\n%s", err, said)
	}
	text := "id,d,c,b,a\n"
	for i := 0; i < len(want.Input); i += 4 {
		x := want.Input[i:]
		text += fmt.Sprintf("%d,%v,%v,%v,%v\n", i, x[3], x[2], x[1], x[0])
	}
	write(t, to+".csv", text)
	got := predictions(t, to+".safetensors", "--records", to+".csv")
	if len(got)*3 != len(want.Output) || len(got) == 0 {
		t.Fatalf("%d predictions for %d outputs", len(got), len(want.Output))
	}
	for i, p := range got {
		for c, name := range []string{"cat", "dog", "eel"} {
			if y := want.Output[3*i+c]; !(math.Abs(p.probability(name)-y) <= 1e-5) {
				t.Errorf("record %d: %s with %v, want %v", i, name, p.probability(name), y)
			}
		}
	}
}

// Some files of scikit-learn name the columns.
func TestImportedNetworkKnowsItsColumns(t *testing.T) {
	var all map[string]struct{ Input, Output []float64 }
	golden(t, "programs/sklearn.json", &all)
	want, to := all["named_columns"], filepath.Join(t.TempDir(), "net")
	if _, err := typed(t, "import", filepath.Join(foreignNetworks, "programs", "named_columns.onnx"), "--out", to); err != nil {
		t.Fatal(err)
	}
	x := want.Input
	write(t, to+".csv", fmt.Sprintf("income,rate,age,visits\n%v,%v,%v,%v\n", x[1], x[3], x[0], x[2]))
	out, err := typed(t, "predict", to+".safetensors", "--records", to+".csv", "--json")
	var said struct{ Values []float64 }
	if err == nil {
		err = json.Unmarshal([]byte(out), &said)
	}
	if err != nil || len(said.Values) != 1 || !(math.Abs(said.Values[0]-want.Output[0]) <= 1e-4) {
		t.Errorf("%v\n%swant %v", err, out, want.Output[0])
	}
}

// Nothing is assumed of pixels: a job that starts from the network decides it.
func TestImportSaysWhatPredictNeeds(t *testing.T) {
	to := filepath.Join(t.TempDir(), "net")
	said, err := typed(t, "import", filepath.Join(foreignNetworks, "networks", "resnet18-dynamo.onnx"), "--out", to)
	if err != nil || !strings.HasSuffix(said, "specify how pixels are normalized: --mean and --std, or --scale\n") {
		t.Errorf("%v\n%s", err, said)
	}
	if _, err := typed(t, "predict", to+".safetensors", "--records", to); err == nil || !strings.Contains(err.Error(), "--job is missing") {
		t.Errorf("predict: error %v", err)
	}
}

func TestImportRefusesRecords(t *testing.T) {
	table, image := filepath.Join(foreignNetworks, "programs", "pipeline.onnx"), filepath.Join(foreignNetworks, "networks", "resnet18-dynamo.onnx")
	to := filepath.Join(t.TempDir(), "net")
	write(t, to+".txt", "one\ntwo\n")
	for _, c := range []struct{ file, flags, want string }{
		{table, "--mean 0.5", "--mean, --std and --scale are for images, but the network reads Nx4"},
		{table, "--columns a,b", "--columns names 2 columns, but the network reads Nx4"},
		{table, "--classes " + to + ".txt", "--columns for a table"},
		{table, "--columns a,b,c,d --classes " + to + ".txt", "2 names.*not a classifier.*Nx3"},
		{image, "--mean 0.4,0.5", "--mean and --std: .*per channel.* 3 channels"},
		{image, "--std 0", `--std \[0\]: expected numbers above 0`},
		{image, "--scale big", "--scale big: expected unit"},
		{image, "--scale unit --classes none.txt", regexp.QuoteMeta("none.txt: " + oserr.NotExist())},
	} {
		_, err := typed(t, append([]string{"import", c.file, "--out", to}, strings.Fields(c.flags)...)...)
		if err == nil || !regexp.MustCompile(c.want).MatchString(err.Error()) {
			t.Errorf("%s: error %v, want %q", c.flags, err, c.want)
		}
	}
}
