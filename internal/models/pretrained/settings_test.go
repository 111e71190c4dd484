package pretrained_test

import (
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"

	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
)

// What transformers and timm write for a model of each family gets no warning.
func TestUsualSettingsAreUnderstood(t *testing.T) {
	configs, _ := filepath.Glob("testdata/*/config.json")
	if len(configs) == 0 {
		t.Fatal("no models")
	}
	for _, config := range configs {
		f, err := pretrained.Open(os.DirFS(filepath.Dir(config)))
		if err != nil {
			t.Fatal(config, err)
		}
		if err, unapplied := f.Check(), f.Unapplied(); err != nil || len(unapplied) > 0 {
			t.Errorf("%s: %v, %v", config, err, unapplied)
		}
	}
}

func FuzzSettings(f *testing.F) {
	config, err := os.ReadFile("testdata/bert/config.json")
	if err != nil {
		f.Fatal(err)
	}
	f.Add(config, []byte(`{"pooling_mode": ["mean"], "prompts": {"a": "b", "c": []}, "default_prompt_name": "a", "truncate_dim": 2, "modality_config": {"text": {}}}`))
	f.Fuzz(func(_ *testing.T, config, settings []byte) {
		folder, err := pretrained.Open(fstest.MapFS{"config.json": {Data: config}, "modules.json": {Data: []byte(`[{"type": "Pooling", "path": "1"}]`)},
			"1/config.json": {Data: settings}, "sentence_bert_config.json": {Data: settings}, pretrained.SentenceConfig: {Data: settings}, "preprocessor_config.json": {Data: settings}})
		if err == nil && folder.Check() == nil {
			folder.Unapplied()
		}
	})
}
