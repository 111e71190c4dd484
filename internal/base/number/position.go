package number

import "fmt"

// Position describes a point in training for people, who count epochs from 1. Its arguments are the numbers of finished
// epochs and of finished steps in the next epoch, which is how a cursor stores them. The result fits after "at".
func Position(epochs, steps int64) string {
	switch {
	case steps > 0:
		return fmt.Sprintf("epoch %d step %d", epochs+1, steps)
	case epochs > 0:
		return fmt.Sprintf("the end of epoch %d", epochs)
	}
	return "the start"
}
