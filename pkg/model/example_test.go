package model_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/lockstep-ml/lockstep/pkg/model"
)

// A classifier names the class of a new record, and gives each class a probability.
func Example() {
	m, err := model.Open("testdata/fruit.safetensors", model.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer m.Close()
	answers, err := m.Predict(map[string]any{"weight": 112, "width": 6.2})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(answers[0].Class)
	for _, class := range answers[0].Classes {
		fmt.Printf("%-5s %5.1f %%\n", class.Name, 100*class.Probability)
	}
	// Output:
	// lemon
	// apple   0.4 %
	// lemon  99.5 %
	// plum    0.1 %
}

// Numbers are given and predicted in the units of the training data. nil is a missing
// value, which this model's job replaces by the mean.
func ExampleModel_Predict() {
	m, err := model.Open("testdata/flats.safetensors", model.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer m.Close()
	rents, err := m.Predict(
		map[string]any{"area": 50, "city": "Bern", "age": 10},
		map[string]any{"area": 100, "city": "Chur", "age": nil},
	)
	if err != nil {
		log.Fatal(err)
	}
	for _, rent := range rents {
		fmt.Printf("%.0f francs\n", rent.Values[0])
	}
	// Output:
	// 749 francs
	// 1069 francs
}

// The records of a file are predicted in their order. A bad one does not stop the others.
func ExampleModel_PredictFile() {
	m, err := model.Open("testdata/flats.safetensors", model.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer m.Close()
	for rent, err := range m.PredictFile(context.Background(), "testdata/new.csv", "id") {
		var bad *model.RecordError
		switch {
		case errors.As(err, &bad):
			fmt.Println(rent.Kept[0], "has no prediction:", err)
		case err != nil:
			log.Fatal(err)
		default:
			fmt.Printf("%s costs %.0f francs\n", rent.Kept[0], rent.Values[0])
		}
	}
	// Output:
	// A1 costs 749 francs
	// A2 has no prediction: testdata/new.csv: line 3: column "area": "big" is not a number; correct it
	// A3 costs 1069 francs
}

// A language model continues a text.
func ExampleModel_Generate() {
	m, err := model.Open("testdata/proverb.safetensors", model.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer m.Close()
	text, err := m.Generate("many ", 23, model.Choice{})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(text)
	// Output: hands make light work.
}

// A variational autoencoder makes new images: here of a row and a column of light.
func ExampleModel_Sample() {
	m, err := model.Open("testdata/crosses.safetensors", model.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer m.Close()
	pictures, err := m.Sample(1, 0, 1)
	if err != nil {
		log.Fatal(err)
	}
	for i, light := range pictures[0].Pixels {
		if light > 127 {
			fmt.Print("#")
		} else {
			fmt.Print(".")
		}
		if (i+1)%pictures[0].Width == 0 {
			fmt.Println()
		}
	}
	// Output:
	// #...
	// #...
	// #...
	// ####
}
