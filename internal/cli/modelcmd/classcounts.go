package modelcmd

import (
	"fmt"
	"io"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// classCounts counts the records that were assigned to each class.
type classCounts struct {
	Records int64        `json:"records"`
	Classes []classCount `json:"classes"`
}

type classCount struct {
	Class   string `json:"class"`
	Records int64  `json:"records"`
	// Probability is the mean predicted probability of the class over the records assigned to it. It is 0 if there are
	// no such records.
	Probability jobjson.Number `json:"probability"`

	sum float64
}

// newClassCounts returns zeroed counts for each of a model's classes. It returns an error unless the model predicts
// exactly one class per record.
func newClassCounts(m *model.Model) (*classCounts, error) {
	if n := len(m.Outputs()); n > 1 {
		return nil, usererr.Usage(fmt.Errorf("--tally counts the classes of one output, but %s has %d outputs; use --format csv instead", m.Name(), n))
	}
	if !m.Classifies() {
		return nil, usererr.Usage(fmt.Errorf("--tally counts classes, but %s does not predict one class per record", m.Name()))
	}
	t := &classCounts{}
	for _, class := range m.Classes() {
		t.Classes = append(t.Classes, classCount{Class: class})
	}
	return t, nil
}

// add counts a prediction. It ignores records with errors.
func (t *classCounts) add(p model.Prediction, bad error) error {
	if bad != nil {
		return nil
	}
	i := slices.IndexFunc(t.Classes, func(c classCount) bool { return c.Class == p.Class })
	c := &t.Classes[i]
	c.Records, c.sum = c.Records+1, c.sum+p.Probability
	c.Probability = jobjson.Number(c.sum / float64(c.Records))
	t.Records++
	return nil
}

func (t *classCounts) print(out io.Writer, asJSON bool) error {
	if asJSON {
		return display.JSONLine(out, t)
	}
	percent := func(v float64) string { return fmt.Sprintf("%.1f %%", 100*v) }
	rows := [][]string{{"CLASS", "RECORDS", "SHARE", "MEAN PROBABILITY"}}
	for _, c := range t.Classes {
		rows = append(rows, []string{c.Class, display.Thousands(c.Records), percent(float64(c.Records) / float64(max(t.Records, 1))), percent(float64(c.Probability))})
	}
	return display.Table(out, rows)
}
