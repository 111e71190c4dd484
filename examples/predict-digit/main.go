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

// digit is a test image as ASCII art, with @ for the brightest pixels. The model has not seen it in training. The
// model's input is 28×28 pixels, and the rows above and below the drawing are black.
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

// run opens the model file, and prints the probability of each class for the test image.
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

// pixels converts ASCII art to a grayscale image in row-major order, where 0 is black and 255 is white.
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
