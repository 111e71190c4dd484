package prepare_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
)

func TestWhichClassifiersAreCalibrated(t *testing.T) {
	root := textsAndModel(t)
	hubtest.Write(t, root, "many.csv", hubtest.Texts(2100))
	for set, want := range map[string]bool{
		"seed=1":          true,
		"model.mode=lora": true,
		"calibrate=false": false,
		"loss={cross_entropy: {label_smoothing: 0.1}}":        false,
		"model=[{pretrained: bert}, dense]":                   false,
		"data.target=score;data.columns={text: text}":         false,
		"data.train=many.csv":                                 false,
		"data.train=many.csv;data.validation={fraction: 0.1}": true,
		"groups=[];optimizer=adamw;global_batch=8;lanes=2":    true,
		"model=auto":                     true,
		"model=auto;data.train=many.csv": false,
		"model={auto: {text_encoder: bert}};data.train=many.csv": true,
	} {
		j, err := prepareFineTuning(t, root, fineTuning, strings.Split(set, ";")...)
		if err != nil {
			t.Fatalf("%s: %v", set, err)
		}
		if warnings := fmt.Sprint(j.Warnings()); j.Spec.Calibrate != want || strings.Contains(warnings, "calibrate") {
			t.Errorf("%s: calibrate is %t, with the warnings %s", set, j.Spec.Calibrate, warnings)
		}
	}
	for _, set := range []string{"data.train=many.csv", "model=[{pretrained: bert}, dense, tanh]"} {
		if j, err := prepareFineTuning(t, root, fineTuning, "calibrate=true", set); err != nil || !strings.Contains(fmt.Sprint(j.Warnings()), "has no effect") {
			t.Errorf("%s: no warning, or %v", set, err)
		}
	}
}

func TestCalibrationCountsItsCopyOfTheWeights(t *testing.T) {
	// A job that trains only its head calibrates from the features that it already has, and so needs no copy.
	for mode, needsCopy := range map[string]bool{"lora": true, "frozen": false} {
		sets := []string{"model.mode=" + mode}
		if mode == "lora" {
			sets = append(sets, "model.rank=1") // Otherwise the adapters are as large as this tiny model.
		}
		j, err := prepareFineTuning(t, textsAndModel(t), fineTuning, sets...)
		if err != nil {
			t.Fatal(err)
		}
		with, advice := j.Memory(1), j.MemoryAdvice()
		j.Spec.Calibrate = false

		more := with - j.Memory(1)
		if counted := more >= float64(4*(j.Plan.Parameters()-j.Plan.Trained())); counted != needsCopy {
			t.Errorf("%s: calibration adds %v bytes", mode, more)
		}
		if strings.Contains(advice, "calibrate=false") != needsCopy {
			t.Errorf("%s: the advice is %q", mode, advice)
		}
	}
}

func TestFewValidationTextsChooseNoEpoch(t *testing.T) {
	root := textsAndModel(t)
	hubtest.Write(t, root, "few.csv", hubtest.Texts(200))
	hubtest.Write(t, root, "many.csv", hubtest.Texts(800))
	for set, want := range map[string]bool{
		"seed=1": false, "calibrate=true": false,
		"calibrate=false": true, "data.train=many.csv": true, "early_stop.patience=5": true, "data.validation={fraction: 0.3}": true, "model=auto": true,
	} {
		j, err := prepareFineTuning(t, root, fineTuning, "model={auto: {text_encoder: bert}}", "data.train=few.csv", set)
		if err != nil {
			t.Fatalf("%s: %v", set, err)
		}
		if got := j.Spec.Has("early_stop"); got != want || j.Validation == nil {
			t.Errorf("%s: early stopping is %t, with the validation set %v", set, got, j.Spec.Data.Validation)
		}
	}
}

func TestInheritedLabelSmoothingIsNotCalibrated(t *testing.T) {
	const text = "name: job\ndata: {train: t.csv, target: kind}\nmodel: auto\n"
	for set, want := range map[string]bool{"seed=1": true, "loss={cross_entropy: {label_smoothing: 0.1}}": false} {
		root := t.TempDir()
		hubtest.Write(t, root, "t.csv", "size,kind\n"+strings.Repeat("1,a\n2,b\n4,a\n3,b\n", 6))
		_, first := submit(t, root, text, set)
		trainTo(t, first, 1, "first.safetensors")
		if _, next := submit(t, root, text, fromFirst); next.Spec.Calibrate != want {
			t.Errorf("after %s, the job is\n%s", set, next.Spec.Canonical())
		}
	}
}
