package runlog

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/app/provenance"
	"github.com/lockstep-ml/lockstep/internal/examination"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

// examineTime bounds an examination once model and data are open. Somebody waits for it.
const examineTime = 5 * time.Second

// ExamineLater makes End leave the examination of the model to the web UI.
func (k *Log) ExamineLater(dataRoot string) {
	if k.Recorder != nil {
		k.Recorder.ExamineLater(dataRoot)
		k.examinesLater = true
	}
}

// Examiner returns web.Config.Examine for some runs. It examines one model at a time, and keeps the result in the run.
func Examiner(store runs.Store, reader job.Reader) func(context.Context, *runs.Run) ([]byte, error) {
	var turn sync.Mutex
	return func(ctx context.Context, run *runs.Run) ([]byte, error) {
		turn.Lock()
		defer turn.Unlock()
		if _, text := store.Description(run.ID); text != nil {
			return text, nil
		}

		text, err := examine(ctx, store, reader, run)
		if err == nil {
			_ = store.SetExamination(run.ID, text) // otherwise the next visit examines again
		}
		return text, err
	}
}

func examine(ctx context.Context, store runs.Store, reader job.Reader, run *runs.Run) ([]byte, error) {
	text, err := store.Job(run.ID)
	if err != nil {
		return nil, err
	}
	spec, err := reader.Decode(run.ID, text, nil)
	if err != nil {
		return nil, err
	}
	j, err := prepare.Outline(ctx, spec, run.DataRoot)
	if err != nil {
		return nil, err
	}

	file, err := model.ReadFileFor(run.Model, "")
	if err != nil {
		return nil, err
	}
	defer file.Close() // read only: nothing can be lost
	if file.SHA256 != run.Job.WeightsSHA256 {
		return nil, fmt.Errorf("%s is no longer the model of this run", run.Model)
	}
	p, err := file.Provenance()
	if err != nil {
		return nil, err
	}
	if field := provenance.ChangedField(j, p); field != "" {
		return nil, fmt.Errorf("the files of %s have changed since the training", field)
	}

	split, _ := examination.Split(j)
	records, err := dataset.StreamSplit(j.Spec.Data, j.Root, split)
	if err != nil {
		return nil, err
	}
	return examination.Run(ctx, j, file, model.Options{}, records, examineTime)
}
