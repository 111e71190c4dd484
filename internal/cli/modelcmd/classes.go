package modelcmd

import (
	"fmt"
	"io"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// maxConfusionClasses is the maximum number of classes for which the confusion matrix is printed.
const maxConfusionClasses = 12

// classView holds the evaluation metrics of one class.
type classView struct {
	Class string `json:"class"`
	// Records is the number of records, or the sum of their weights if they are weighted.
	Records   jobjson.Number `json:"records"`
	Precision jobjson.Number `json:"precision"`
	Recall    jobjson.Number `json:"recall"`
	F1        jobjson.Number `json:"f1"`
}

func viewClasses(c *nn.Confusion, names []string) []classView {
	if c == nil {
		return nil
	}
	views := make([]classView, c.Classes)
	for i := range views {
		r := c.Rates(i)
		views[i] = classView{strconv.Itoa(i), jobjson.Number(r.Weight), jobjson.Number(r.Precision), jobjson.Number(r.Recall), jobjson.Number(r.F1)}
		if i < len(names) {
			views[i].Class = names[i]
		}
	}
	return views
}

func viewConfusion(c *nn.Confusion) [][]jobjson.Number {
	if c == nil {
		return nil
	}
	rows := make([][]jobjson.Number, c.Classes)
	for i := range rows {
		for _, w := range c.Weights[i*c.Classes:][:c.Classes] {
			rows[i] = append(rows[i], jobjson.Number(w))
		}
	}
	return rows
}

// printClasses prints each class's precision, recall and F1, followed by the confusion matrix. It prints nothing for
// more than display.MaxListed classes, and omits the matrix for more than maxConfusionClasses classes.
func printClasses(out io.Writer, c *nn.Confusion, names []string) error {
	if c == nil || c.Classes > display.MaxListed {
		return nil
	}
	count := func(w jobjson.Number) string { return strconv.FormatFloat(float64(w), 'f', -1, 64) }
	classes := viewClasses(c, names)
	rows := [][]string{{"class", "precision", "recall", "f1", "records"}}
	square := [][]string{{"actual \\ predicted"}}
	for i, v := range classes {
		rows = append(rows, []string{v.Class, display.Number(float64(v.Precision)), display.Number(float64(v.Recall)), display.Number(float64(v.F1)), count(v.Records)})
		square[0] = append(square[0], v.Class)
		row := []string{v.Class}
		for _, w := range viewConfusion(c)[i] {
			row = append(row, count(w))
		}
		square = append(square, row)
	}
	if err := display.Table(out, rows); err != nil || c.Classes > maxConfusionClasses {
		return err
	}
	if _, err := fmt.Fprintln(out); err != nil {
		return err
	}
	return display.Table(out, square)
}
