package resume

import (
	"fmt"
	"io"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/trainer/unfinished"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// WriteModel converts the training's checkpoint to a model file that is marked as unfinished, and returns the file's
// hex SHA-256.
func (t *Training) WriteModel(w io.Writer, j *prepare.Job) (digest string, err error) {
	engine, err := tensor.New(tensor.Config{})
	if err != nil {
		return "", err
	}
	defer engine.Close()

	m, err := unfinished.Load(engine, j, func(decode checkpoint.Decoder) (*checkpoint.State, error) {
		return checkpoint.LoadWith(t.Checkpoint(), decode)
	})
	if err != nil {
		return "", fmt.Errorf("continue from %s: %w", t.Checkpoint(), err)
	}
	return m.Write(w)
}
