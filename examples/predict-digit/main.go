// Predict-digit reads a handwritten digit with the model that `lockstep demo` trains, and
// prints how likely each of the ten digits is. It uses public packages only, so it also
// builds in a module of its own.
package main

import (
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"strings"

	"github.com/lockstep-ml/lockstep/pkg/model"
)

// digit is an image that the model has not seen, with its lightest pixels as @. The model
// reads 28 rows of 28 pixels; those above and below the digit are black.
const digit = `
            .*%@%@@+
           .%@@@@@@%.
           %@@@@@@@@=
          -@@@+..+@@*
          *@@#.  %@@%
          :@@@-+#@@@=
           #@@@@@@@@:
            :%@@@@@#
             -%@@@@-
             =@@@@:
            -@@@@*
           -%@@*=
          -@@@%
         -%@@@+
        .%@@@#
        #@@@#
       -@@@@-
      .@@@@+
       %@@#
       #@@
`

// firstRow is the row of the image in which the digit begins.
const firstRow = 6

func main() {
	path := filepath.Join(os.TempDir(), "lockstep-demo", "digits.safetensors")
	if len(os.Args) > 1 {
		path = os.Args[1]
	}
	if err := run(os.Stdout, path); err != nil {
		log.Fatal(err)
	}
}

// run opens the model file and prints what it says of the digit.
func run(out io.Writer, path string) error {
	m, err := model.Open(path, model.Options{})
	if err != nil {
		return fmt.Errorf("%w\n`lockstep demo` makes the model", err)
	}
	defer m.Close()
	predictions, err := m.Predict(pixels(digit))
	if err != nil {
		return err
	}
	fmt.Fprint(out, digit)
	for _, class := range predictions[0].Classes {
		fmt.Fprintf(out, "%s  %5.1f %%\n", class.Name, 100*class.Probability)
	}
	return nil
}

// pixels turns a drawing into the bytes of a grey image: row after row, 0 is black and
// 255 white.
func pixels(drawing string) []byte {
	const side, shades = 28, " .:-=+*#%@"
	out := make([]byte, side*side)
	for y, line := range strings.Split(strings.Trim(drawing, "\n"), "\n") {
		for x, shade := range line {
			out[(firstRow+y)*side+x] = byte(strings.IndexRune(shades, shade) * 255 / (len(shades) - 1))
		}
	}
	return out
}
