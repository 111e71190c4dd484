package learning

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// tasks have two classes. record returns the inputs of a record of class y.
var tasks = []struct {
	name, header string
	record       func(r *rand.Rand, y int) string
}{
	// Two columns tell the class. The others are so small that their squared gradients underflow.
	{"numbers", "a,b,c,d,e", func(r *rand.Rand, y int) string {
		return fmt.Sprintf("%.3f,%.3f,%.2e,%.2e,%.2e", float64(y)+r.NormFloat64()/5, 2-float64(y)+r.NormFloat64()/5,
			r.NormFloat64()*1e-3, r.NormFloat64()*1e-4, r.NormFloat64()*1e-5)
	}},
	// The columns are far from 0, so batch_norm needs running means that fit its weights closely.
	{"offset", "a,b,c", func(r *rand.Rand, y int) string {
		return fmt.Sprintf("%.3f,%.3f,%.3f", 10+float64(y)+r.NormFloat64()/5, 10-float64(y)+r.NormFloat64()/5, 10+r.NormFloat64()/2)
	}},
	// The user tells the class.
	{"ids", "user,item", func(r *rand.Rand, y int) string { return fmt.Sprintf("u%d,i%d", 2*r.IntN(2)+y, r.IntN(6)) }},
	// Every second word tells the class.
	{"words", "text", func(r *rand.Rand, y int) string {
		words := make([]string, 2+r.IntN(3))
		for i := range words {
			words[i] = [][]string{{"bad", "poor"}, {"good", "fine"}}[y][r.IntN(2)]
			if i%2 == 1 {
				words[i] = []string{"the", "a", "film"}[r.IntN(3)]
			}
		}
		return strings.Join(words, " ")
	}},
}

// writeTasks writes three files for each task, and returns their folder. In the weighted file,
// half of the records have the wrong class and a small weight.
func writeTasks(t *testing.T) string {
	root, r := t.TempDir(), rand.New(rand.NewPCG(1, 2))
	for _, task := range tasks {
		for _, file := range []struct {
			suffix  string
			records int
		}{{"", 480}, {"weighted", 480}, {"-test", 100}} {
			var text strings.Builder
			fmt.Fprintf(&text, "%s,y,w\n", task.header)
			for i := range file.records {
				y, label, weight := i%2, i%2, 1.0
				if file.suffix == "weighted" && i%4 >= 2 {
					label, weight = 1-y, 0.02
				}
				fmt.Fprintf(&text, "%s,%d,%v\n", task.record(r, y), label, weight)
			}
			check(t, os.WriteFile(filepath.Join(root, task.name+file.suffix+".csv"), []byte(text.String()), 0o644))
		}
	}
	return root
}
