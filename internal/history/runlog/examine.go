package runlog

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/history/provenance"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/internal/trainer/examination"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// examineTime limits how long a model is examined, not counting the time to load the model and data. It is short
// because a user is waiting for the result in the web UI.
const examineTime = 5 * time.Second

// ExamineLater postpones the examination of the trained model (the analysis of its predictions) until the run is viewed
// in the web UI. End then does not wait for it.
func (k *Log) ExamineLater(dataRoot string) {
	if k.Recorder != nil {
		k.Recorder.ExamineLater(dataRoot)
		k.examinesLater = true
	}
}

// Examiner returns the function with which the web UI analyzes the predictions of a recorded run's model
// (web.Config.Examine). The function examines one model at a time, and caches the result in the run.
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
			// Ignore the error: without a cached result, the next request examines the model again.
			_ = store.SetExamination(run.ID, text)
		}
		return text, err
	}
}

func examine(ctx context.Context, store runs.Store, reader job.Reader, run *runs.Run) ([]byte, error) {
	text, err := store.Job(run.ID)
	if err != nil {
		return nil, err
	}
	spec, err := reader.Decode(run.ID, text, []string{"resolved=true"}) // The runs of old releases do not say so.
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
	defer file.Close() // The file is only read, so the error from Close does not matter.
	if file.SHA256 != run.Job.WeightsSHA256 {
		return nil, fmt.Errorf("%s has been overwritten, and no longer holds the model of this run", run.Model)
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
