package tables

import (
	"context"
	"io"
	"regexp"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/stats"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
)

// An entity is a patient, a customer or the like that has several rows in a table. If all of its rows have the same
// target, a model can recognize the entity by its other columns and recall the target. Ignoring the id does not prevent
// that, so the rows of an entity must stay in one split.

// entityName matches the names of id columns that idName does not, such as "patient", "subject_no" and "MRN" (medical
// record number).
var entityName = regexp.MustCompile(`(?i)^(patient|subject|subj|participant|respondent|person|user|customer|client|member|` +
	`employee|household|student|speaker|account|animal)[_ .-]?(id|no|nr|num|number|code|key|#)?$|^(mrn|nr|no\.?)$|\.id$`)

// featureName matches the names of ids that are ordinary features, such as "product_id" and "RegionID". New rows have the
// same products and regions as the training rows, so the model should learn them.
var featureName = regexp.MustCompile(`(?i)^(product|item|article|sku|brand|category|region|country|state|city|store|shop)[_ .-]?id$`)

const (
	// An id column has at least minEntities values, and on average at most maxEntityRows rows for each.
	minEntities   = 20
	maxEntityRows = 100
	// minRecalled is the number of rows whose target the id must reveal, where a guess would be wrong.
	minRecalled = 10
)

// entityColumn tests whether one column identifies entities that determine the target. It follows only the first
// stats.MaxFingerprints ids, which bounds its memory.
type entityColumn struct {
	at   int
	name string
	// targets maps each id to the target of its first row.
	targets map[uint64]uint64
	// repeats counts the later rows of those ids, and exceptions counts those among them that have another target.
	repeats, exceptions int
}

func (c *entityColumn) add(id, target uint64) {
	first, known := c.targets[id]
	if known {
		c.repeats++
		if target != first {
			c.exceptions++
		}
	} else if len(c.targets) < stats.MaxFingerprints {
		c.targets[id] = target
	}
}

// determines reports whether the column has many small groups that determine the target. The argument is the
// probability that two unrelated rows have different targets.
func (c *entityColumn) determines(differ float64) bool {
	entities := len(c.targets)
	if entities < minEntities || entities+c.repeats > maxEntityRows*entities {
		return false
	}

	// As with copies, a tiny fraction of repeated ids cannot change the score.
	guessed := differ * float64(c.repeats)
	return float64(c.repeats) >= minCopies*float64(entities) && guessed >= minRecalled && float64(10*c.exceptions) <= guessed
}

// FindEntityColumn returns the column that looks like an id, has many small groups, and determines the first target. If
// several do, it returns the one with the largest groups. The result is "" if there is no such column.
func FindEntityColumn(ctx context.Context, o *CSV, e *core.Env, whole core.Split) (string, error) {
	var candidates []*entityColumn
	var target typedColumn
	var targets stats.Sketch
	rows := 0.0
	err := csvSource{WithDefaults(o), e, whole}.eachCounted(ctx, func(r *tablefile.Rows) error {
		if rows++; rows == 1 {
			target = typedColumn{r.Index()[ClassTarget(o)], ColumnType(o, ClassTarget(o))}
			for at, name := range r.Names {
				isID := idName.MatchString(name) || entityName.MatchString(name)
				if isID && !featureName.MatchString(name) && !IsTarget(o, name) {
					candidates = append(candidates, &entityColumn{at: at, name: name, targets: map[uint64]uint64{}})
				}
			}
		}
		if len(candidates) == 0 {
			return io.EOF
		}

		y := cellOf(r, target.at, target.kind).Print
		targets.Add(y)
		for _, c := range candidates {
			if id := cellOf(r, c.at, core.ColCategory).Print; id != 0 {
				c.add(id, y)
			}
		}
		return nil
	})

	best := &entityColumn{}
	for _, c := range candidates {
		if c.determines(1-agreement(&targets, rows)) && c.repeats > best.repeats {
			best = c
		}
	}
	return best.name, err
}
