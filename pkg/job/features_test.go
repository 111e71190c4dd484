package job

import "testing"

func TestNewFieldsRaiseTheFeatureLevelAndNotTheEdition(t *testing.T) {
	const (
		rest   = "name: j\nmodel: [{dense: 2}]\nloss: cross_entropy\noptimizer: sgd\nepochs: 1\nglobal_batch: 8\n"
		table  = "data: {format: csv, train: t.csv, target: y, columns: {y: category}, "
		images = "data: {format: images, train: photos, size: 8, "
	)
	for _, c := range []struct {
		text           string
		edition, level int
	}{
		{table + "test: {fraction: 0.2, group: g}}", 9, 9},
		{table + "test: {fraction: 0.2, stratify: true}}", 9, 9},
		{table + "rules: 7}", 11, 11},
		{table + "rules: 5}\nedition: 13", 13, 13},
		{table + "rules: 8}", 11, 14},
		{table + "test: {fraction: 0.2}}\ntune_thresholds: true", 9, 14},
		{table + "test: {fraction: 0.2}, appended_at: 20}", 9, 14},
		{table + "test: {column: split}}", 9, 14},
		{table + "test: {fraction: 0.2}}\nmean_weights: [2]", 9, 15},
		{table + "test: {fraction: 0.2}}\nbatch_norm_window: 0.05", 9, 15},
		{table + "test: {fraction: 0.2}}\ncalibrate_start: false", 9, 15},
		{table + "test: {fraction: 0.2}, row_id: key}", 9, 15},
		{table + "test: {fraction: 0.2}, rounded_copies: float32}", 9, 15},
		{table + "test: {fraction: 0.2}, checksums: true}", 9, 15},
		{table + "test: {fraction: 0.2}, unseen: {below: 0.2, every_class: true}}", 9, 15},
		{table + "validation: {fraction: 0.2, copies: together}}", 9, 14},
		{table + "test: {fraction: 0.2, group: g, stratify: true}}", 9, 14},
		{images + "masks: ['*.png']}", 9, 14},
		{images + "masks: []}\nedition: 9", 9, 14},
		{images + "masks: []}\nedition: 10", 10, 14},
		{images + "masks: [], bit_depth: 12}", 11, 14},
		{table + "rules: 7}\nedition: 14", 14, 14},
	} {
		spec, err := Decode("job.yaml", []byte(rest+c.text), nil)
		if err != nil {
			t.Errorf("%s: %v", c.text, err)
			continue
		}
		if spec.Edition != c.edition || spec.FeatureLevel() != c.level {
			t.Errorf("%s: edition %d and level %d, want %d and %d", c.text, spec.Edition, spec.FeatureLevel(), c.edition, c.level)
		}
	}
}

func TestNewPretrainedFamiliesRaiseTheFeatureLevel(t *testing.T) {
	for architecture, want := range map[string]int{"resnet18": 9, "mobilenetv3_small_100": 14, "efficientnet_b0": 14, "convnext_atto": 14} {
		text := "name: j\ndata: {format: images, train: photos, size: 32}\nloss: cross_entropy\noptimizer: sgd\nepochs: 1\nglobal_batch: 8\n" +
			`model: [{pretrained: {model: m, output: head, mode: frozen, config: '{"architecture": "` + architecture + `"}'}}]`
		spec, err := Decode("job.yaml", []byte(text), nil)
		if err != nil {
			t.Fatalf("%s: %v", architecture, err)
		}
		if got := spec.FeatureLevel(); got != want {
			t.Errorf("%s: level %d, want %d", architecture, got, want)
		}
	}
}
