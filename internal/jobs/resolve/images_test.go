package resolve_test

import (
	"bytes"
	"fmt"
	"image"
	"image/color"
	"image/jpeg"
	"image/png"
	"math/rand/v2"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// A painter returns the gray level of a pixel. Its arguments are a random number, and whether the pixel shows the
// subject.
type painter func(noise uint8, inside bool) uint8

func noisyPhoto(noise uint8, inside bool) uint8 { return 60 + noise/2 + flatMask(0, inside)/8 }

func flatMask(_ uint8, inside bool) uint8 {
	if inside {
		return 255
	}
	return 0
}

// lossyMask has the slight noise that compression leaves in a mask.
func lossyMask(noise uint8, inside bool) uint8 {
	if noise%4 == 0 {
		return flatMask(0, inside) ^ noise>>5
	}
	return flatMask(0, inside)
}

func darkPhoto(noise uint8, _ bool) uint8 { return noise / 16 }

// paintedImages returns a folder with six oblong images for each name, in each of two classes. In a name, CLASS stands
// for the class and # for the number of the image. The prefixes "small " and "square " select other sizes.
func paintedImages(t *testing.T, names map[string]painter) string {
	t.Helper()
	files := fstest.MapFS{}
	for name, paint := range names {
		size := image.Pt(48, 24)
		if rest, ok := strings.CutPrefix(name, "small "); ok {
			name, size = rest, image.Pt(40, 20)
		} else if rest, ok := strings.CutPrefix(name, "square "); ok {
			name, size = rest, image.Pt(48, 48)
		}
		for n := range 12 {
			img, random := image.NewGray(image.Rectangle{Max: size}), rand.New(rand.NewPCG(uint64(n), uint64(len(name))))
			for i := range img.Pix {
				x, y := i%size.X, i/size.X
				img.SetGray(x, y, color.Gray{Y: paint(uint8(random.Uint32()), image.Pt(x, y).In(image.Rect(n+3, 3, n+21, 21)))})
			}

			var file bytes.Buffer
			encode := func() error { return png.Encode(&file, img) }
			if path.Ext(name) == ".jpg" {
				encode = func() error { return jpeg.Encode(&file, img, nil) }
			}
			if err := encode(); err != nil {
				t.Fatal(err)
			}
			fill := strings.NewReplacer("CLASS", []string{"dent", "pit"}[n%2], "#", fmt.Sprint(n))
			files["photos/"+fill.Replace(name)] = &fstest.MapFile{Data: file.Bytes()}
		}
	}

	root := t.TempDir()
	if err := os.CopyFS(root, files); err != nil {
		t.Fatal(err)
	}
	return root
}

// resolveTwice resolves a job, and checks that resolving the result again changes nothing.
func resolveTwice(t *testing.T, root, text string, overrides ...string) (*prepare.Job, error) {
	t.Helper()
	spec, err := job.Decode("job.yaml", []byte("name: test\n"+text), overrides)
	if err != nil {
		t.Fatal(err)
	}
	j, err := prepare.New(t.Context(), spec, root)
	if err != nil {
		return nil, err
	}

	first := j.Spec.File()
	if spec, err = job.Decode("resolved.yaml", first, nil); err != nil {
		t.Fatal(err)
	}
	again, err := prepare.New(t.Context(), spec, root)
	if err != nil {
		t.Fatal(err)
	}
	if second := again.Spec.File(); !bytes.Equal(first, second) {
		t.Errorf("the resolved job\n%s\nbecame\n%s", first, second)
	}
	return j, nil
}

func TestMasksAreLeftOut(t *testing.T) {
	for name, c := range map[string]struct {
		files     map[string]painter
		overrides []string
		masks     []string
		examples  int64
	}{
		"another extension": {map[string]painter{"CLASS/#.jpg": noisyPhoto, "CLASS/#.png": flatMask}, nil, []string{"*.png"}, 12},
		"a folder of masks": {map[string]painter{"CLASS/images/#.png": noisyPhoto, "CLASS/masks/#.png": flatMask}, nil, []string{"*masks*.png"}, 12},
		"numbered masks": {map[string]painter{"CLASS/a (#).png": noisyPhoto, "CLASS/a (#)_mask.png": flatMask, "CLASS/a (#)_mask_1.png": flatMask},
			nil, []string{"*mask*.png"}, 12},
		"masks as JPEG files":      {map[string]painter{"CLASS/images/#.jpg": noisyPhoto, "CLASS/masks/#.jpg": flatMask}, nil, []string{"*masks*.jpg"}, 12},
		"masks with noise":         {map[string]painter{"CLASS/#.jpg": noisyPhoto, "CLASS/#.png": lossyMask}, nil, []string{"*.png"}, 12},
		"unpaired files stay":      {map[string]painter{"CLASS/#.jpg": noisyPhoto, "CLASS/#.png": flatMask, "CLASS/other#.png": noisyPhoto}, nil, []string{"*.png"}, 24},
		"scaled masks":             {map[string]painter{"CLASS/#.jpg": noisyPhoto, "small CLASS/#.png": flatMask}, nil, []string{"*.png"}, 12},
		"masks beside the classes": {map[string]painter{"CLASS/#.jpg": noisyPhoto, "masks/CLASS/#.png": flatMask}, nil, []string{"*masks*.png"}, 12},

		"other proportions":     {map[string]painter{"CLASS/#.jpg": noisyPhoto, "square CLASS/#.png": flatMask}, nil, nil, 24},
		"a class named label":   {map[string]painter{"photo/#.jpg": noisyPhoto, "label/#.png": flatMask, "invoice/#.png": flatMask}, nil, nil, 36},
		"the labels of bottles": {map[string]painter{"bottle/#.jpg": noisyPhoto, "small bottle_label/#.png": flatMask}, nil, nil, 24},
		"turned off":            {map[string]painter{"CLASS/#.jpg": noisyPhoto, "CLASS/#.png": flatMask}, []string{"data.masks=[]"}, nil, 24},
		"people in face masks":  {map[string]painter{"CLASS/#.png": noisyPhoto, "CLASS/#_mask.png": noisyPhoto}, nil, nil, 24},
		"drawings in two forms": {map[string]painter{"CLASS/#.jpg": flatMask, "CLASS/#.png": flatMask}, nil, nil, 24},
		"photos by night":       {map[string]painter{"CLASS/#.jpg": noisyPhoto, "CLASS/#.png": darkPhoto}, nil, nil, 24},
		"a class of drawings":   {map[string]painter{"real/#.jpg": noisyPhoto, "drawn/#.png": flatMask}, nil, nil, 24},
	} {
		t.Run(name, func(t *testing.T) {
			j, err := resolveTwice(t, paintedImages(t, c.files), "data: {train: photos}", c.overrides...)
			if err != nil {
				t.Fatal(err)
			}
			if got := j.Spec.Data.Options.(*dataset.Images).Masks; !slices.Equal(got, c.masks) {
				t.Errorf("data.masks is %q, want %q", got, c.masks)
			}
			if got := j.Train.Manifest.Records + j.Test.Manifest.Records; got != c.examples {
				t.Errorf("the job has %d examples, want %d", got, c.examples)
			}
		})
	}
}

func TestModelsSeeWholeImages(t *testing.T) {
	root := paintedImages(t, map[string]painter{"CLASS/#.png": noisyPhoto})
	table := "photo,kind\n"
	for n := range 12 {
		table += fmt.Sprintf("photos/%s/%d.png,%[1]s\n", []string{"dent", "pit"}[n%2], n)
	}
	if err := os.WriteFile(path.Join(root, "photos.csv"), []byte(table), 0o600); err != nil {
		t.Fatal(err)
	}

	const ownLayers = "data: {format: images, train: photos, size: 8}\nmodel: [flatten, dense]\nloss: cross_entropy\noptimizer: sgd\nepochs: 1\nglobal_batch: 4\nlanes: 1\n"
	for text, want := range map[string]bool{
		"data: {train: photos}":                                            true,
		"data: {train: photos.csv, target: kind}":                          true,
		"data: {train: photos, stretch: false}":                            false,
		"data: {train: photos.csv, target: kind, image: {stretch: false}}": false,
		ownLayers:                      true,
		"resolved: true\n" + ownLayers: false,
	} {
		j, err := resolveTwice(t, root, text)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		images, _ := j.Spec.Data.Options.(*dataset.Images)
		if table, ok := j.Spec.Data.Options.(*dataset.CSV); ok {
			images = table.Image
		}
		if whole := images.Stretch && images.CropPct == 0; whole != want {
			t.Errorf("%s: the images are read with %+v", text, images)
		}
	}
}

func TestSplitsAreNotTakenForClasses(t *testing.T) {
	root := paintedImages(t, map[string]painter{"train/#.png": noisyPhoto, "test/#.png": noisyPhoto, "extra/#.png": noisyPhoto})
	if _, err := resolveTwice(t, root, "data: {train: photos}"); err == nil || !strings.Contains(err.Error(), "extra, test, train, which look like splits") {
		t.Errorf("got %v, want a refusal", err)
	}
	for _, text := range []string{"data: {train: {path: photos, under: .}}"} {
		if _, err := resolveTwice(t, root, text); err != nil {
			t.Errorf("%s: %v", text, err)
		}
	}
}
