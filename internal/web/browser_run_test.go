//go:build browser

package web

import (
	"encoding/json"
	"errors"
	"fmt"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Every cell of a confusion matrix leads to its records, also if the worst predictions are all of another kind, and also
// for a second target with many classes.
func TestBrowserInspectsEveryKindOfMistake(t *testing.T) {
	var classes []string
	var matrix [77][77]int
	for i := range matrix {
		classes = append(classes, fmt.Sprint("intent_", i))
		matrix[i][i], matrix[i][(i+1)%77] = 3, 1
	}
	many, err := json.Marshal(map[string]any{"output": "intent", "records": 308, "classes": classes, "confusion": matrix})
	if err != nil {
		t.Fatal(err)
	}
	const missed = `{"record":1,"target":"Yes","predicted":"No","probability":0.1}`
	s := runs.Store{Dir: t.TempDir()}
	described(t, s, "a", &pb.DescribeResponse{
		About: []byte(`{"input":[2],"layers":[],"parameters":6,"trained":6,"data":{"format":"csv","train":{"file":"mail.csv","records":9},
			"warnings":[{"field":"data.columns.age","file":"mail.csv","message":"has integers from 1 to 5"}]}}`),
		Examination: []byte(`{"data":"test","output":"churn","records":308,"of":308,"classes":["No","Yes"],"confusion":[[200,8],[100,0]],"worst":[` + missed + `],
			"examples":[` + missed + `,{"record":7,"target":"No","predicted":"Yes","probability":0.4}],"others":[` + string(many) + `]}`),
	})

	b := open(t, Config{Runs: s})
	b.check(b.Emulate(375, 667, false))
	b.run(`location.hash = '#/run/a'`)
	b.wait(`!document.querySelector('[aria-label^="No predicted as Yes"]').click()`)
	b.wait(`document.querySelector('.worst h2').textContent === 'No predicted as Yes for churn 1 of 8 test records'`)
	b.wait(`document.querySelector('.case small').textContent === 'record 7'`)
	b.wait(`document.querySelector('.confusion:has(.many) h2').textContent === 'Confusion matrix for intent 308 test records'`)
	b.wait(`document.querySelector('.many .recall').textContent === '75 %' && document.querySelector('.many .recall').getBoundingClientRect().right < innerWidth`)
	b.wait(`document.querySelector('.warning').textContent === 'data.columns.age: mail.csv: has integers from 1 to 5'`)
}

func TestBrowserSaysWhichEpochWasKept(t *testing.T) {
	s := runs.Store{Dir: t.TempDir()}
	r, err := s.Begin(runs.Run{ID: "a"})
	if err != nil {
		t.Fatal(err)
	}
	job := &pb.Job{State: pb.JobState_JOB_STATE_SUCCEEDED, SpecYaml: []byte("name: x"), EndedAt: timestamppb.Now()}
	for i, loss := range []float64{3, 1, 2} {
		job.History = append(job.History, &pb.EpochResult{Epoch: int32(i), ValidationLoss: &loss, Kept: i < 2})
	}
	if err := errors.Join(r.Update(job, nil), r.Close(nil, "")); err != nil {
		t.Fatal(err)
	}

	b := open(t, Config{Runs: s})
	b.run(`location.hash = '#/run/a'`)
	b.wait(`document.querySelector('.kept').textContent === 'These results are from epoch 2, the best one, whose weights the model has kept. The curves go on to epoch 3.'`)
}
