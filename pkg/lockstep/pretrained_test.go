package lockstep_test

import (
	"path/filepath"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/pkg/lockstep"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

func TestPretrainedIsFinetuned(t *testing.T) {
	file := filepath.Join(t.TempDir(), "texts.csv")
	write(t, file, hubtest.Texts(30))
	_, trained := train(t, lockstep.Job{File: file, Target: "category", Pretrained: hubtest.Folder(t, "bert"), Set: []string{"epochs=1", "data.columns.text=text"}}, lockstep.Options{})
	m, err := model.Open(trained, model.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	if got := m.Job().Pretrained; len(got) != 1 || got[0].Mode != pretrained.Full {
		t.Errorf("pretrained models: %+v", got)
	}
	if _, err := m.Predict(map[string]any{"text": "w4 w10", "other": "w20", "score": 0}); err != nil {
		t.Error(err)
	}
}
