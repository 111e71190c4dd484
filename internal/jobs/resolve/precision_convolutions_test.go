package resolve_test

import (
	"bytes"
	"cmp"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/randommodel"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// wideResNet returns a folder with photos, and with a pretrained ResNet of one wide bottleneck block.
func wideResNet(t *testing.T) string {
	root := hubtest.Folder(t, "resnet")
	writeImages(t, root)
	hubtest.Edit(t, root, "config.json", map[string]any{"depths": []int{1}, "hidden_sizes": []int{1024}, "embedding_size": 64})

	var tensors []safetensors.Tensor
	random := rand.New(rand.NewPCG(1, 2))
	for name, shape := range map[string][]int{
		"embedder.embedder":                  {64, 3, 7, 7},
		"encoder.stages.0.layers.0.shortcut": {1024, 64, 1, 1},
		"encoder.stages.0.layers.0.layer.0":  {256, 64, 1, 1},
		"encoder.stages.0.layers.0.layer.1":  {256, 256, 3, 3},
		"encoder.stages.0.layers.0.layer.2":  {1024, 256, 1, 1},
	} {
		weights := randommodel.Values(random, shape[0]*shape[1]*shape[2]*shape[3], 0.1)
		tensors = append(tensors, safetensors.Tensor{Name: "resnet." + name + ".convolution.weight", Shape: shape, F32: weights})
		for _, vector := range []string{"weight", "bias", "running_mean", "running_var"} {
			tensors = append(tensors, safetensors.Tensor{Name: "resnet." + name + ".normalization." + vector, Shape: shape[:1], F32: make([]float32, shape[0])})
		}
	}

	var file bytes.Buffer
	noError(t, safetensors.Write(&file, tensors, nil))
	hubtest.Write(t, root, "model.safetensors", file.String())
	return root
}

func TestDefaultPrecisionOfConvolutions(t *testing.T) {
	const data = "data: {format: images, train: photos, size: 32}\n"
	const tuned = data + "model: {pretrained: .}\n"
	const own = data + `model: [{conv2d: {filters: 64, kernel: 4, stride: 4}}, {conv2d: {filters: 128, same: true}}, {conv2d: 128}, batch_norm, global_avg_pool, dense]
loss: cross_entropy
optimizer: adam
epochs: 1
global_batch: 8
`
	root := wideResNet(t)
	for _, c := range []struct {
		name, text, sets, precision string
		taps                        bool
	}{
		{"frozen", tuned, "", "float32", false},
		{"full", tuned, "model.mode=full", "mixed", true},
		{"full, on images where Winograd is faster", tuned, "model.mode=full data.size=64", "float32", false},
		{"named, on images where Winograd is faster", tuned, "model.mode=full data.size=64 precision=mixed", "mixed", true},
		{"named int8", tuned, "precision=int8", "int8", true},
		{"named float32", tuned, "model.mode=full precision=float32", "float32", false},
		{"in an older edition", tuned, "model.mode=full edition=10", "float32", false},
		{"own layers", own, "", "mixed", true},
		{"own layers, narrow", own, "model[1].conv2d.filters=48", "float32", false},
		{"own layers with attention", strings.Replace(own, "global_avg_pool", "{reshape: [128, 36]}, {attention: {heads: 1}}, flatten", 1),
			"", "float32", false},
		{"own layers with layer_norm", own, "model[3]=layer_norm", "mixed", true},
		{"own layers without batch_norm", own, "model[3]=relu", "float32", false},
		{"own layers that suit only patches", strings.NewReplacer("filters: 128", "filters: 144", "{conv2d: 128}", "{conv2d: {filters: 144, lr_factor: 0}}").Replace(own),
			"precision=int8", "int8", false},
		{"own layers, partly frozen", own, "model[1].conv2d.lr_factor=0", "float32", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			j := resolveScaled(t, root, decode(t, c.text, strings.Fields(c.sets)...))
			if got := cmp.Or[any](j.Spec.Value("precision"), "float32"); got != c.precision {
				t.Errorf("the precision is %v, want %s", got, c.precision)
			}
			if fraction, _ := j.Plan.TapFractions(); (fraction > 0) != c.taps {
				t.Errorf("the job has edition %d; want convolutions by taps: %t", j.Spec.Edition, c.taps)
			}

			stored, err := job.Decode("stored.yaml", j.Spec.Text(), nil)
			noError(t, err)
			if again := resolveScaled(t, root, stored).Spec.Canonical(); !bytes.Equal(again, j.Spec.Canonical()) {
				t.Errorf("the stored job\n%s\nbecomes\n%s", j.Spec.Canonical(), again)
			}
		})
	}
}

func TestContinuedResNetIsNotQuantizedWhenFrozen(t *testing.T) {
	const data = "data: {format: images, train: photos, size: 32}\n"
	root := wideResNet(t)
	writeModelOf(t, resolved(t, root, data+"model: {pretrained: ., mode: full}\n"), root, "tuned")

	for mode, want := range map[string]bool{"full": true, "frozen": false} {
		j := resolved(t, root, data+"model: {pretrained: tuned.safetensors, mode: "+mode+"}\n")
		if j.Spec.Net.Mixed != want {
			t.Errorf("with the mode %s, mixed precision is %t, want %t", mode, j.Spec.Net.Mixed, want)
		}
	}
}
