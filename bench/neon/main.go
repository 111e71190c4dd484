// Command neon estimates how fast the arm64 kernels of pkg/tensor are, on processors that
// need not be at hand: llvm-mca simulates their inner loops.
//
//	go run ./bench/neon --tests FILE --listings DIR
//
// FILE is the compiled tests of pkg/tensor for arm64, which contain all kernels. Each inner
// loop goes to a file of its own in DIR, and a table of results to the standard output.
package main

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// machines lists the processors that are simulated.
var machines = []string{"neoverse-n1", "neoverse-v1", "apple-m1"}

func main() {
	tests := flag.String("tests", "dist/tensor.test", "compiled tests of pkg/tensor for arm64")
	listings := flag.String("listings", "dist/neon", "directory for the listings of the loops")
	suffix := flag.String("llvm", "", "suffix of the LLVM tools, as in llvm-mca-22")
	flag.Parse()
	if err := run(*tests, *listings, *suffix); err != nil {
		fmt.Fprintln(os.Stderr, "neon:", err)
		os.Exit(1)
	}
}

// peak is the kernel that does nothing but multiply-adds, with which the others are compared.
const peak = "peak"

// kernels lists what is estimated.
var kernels = []struct{ name, what string }{
	{"tile6x2", "matrix product, 6 rows by 16 columns"},
	{"tile5x2", "matrix product, 5 rows by 16 columns"},
	{"tile4x2", "matrix product, 4 rows by 16 columns"},
	{"lane6x2", "gradient of a dense layer"},
	{"wide1x8", "product of one row, 64 columns"},
	{"narrow2x3", "product with few columns"},
	{"direct6x1x2", "convolution, 6 channels by 16 places of a line"},
	{"direct6x2x1", "convolution, 6 channels by 8 places of two lines"},
	{"direct3x1x4", "convolution, 3 channels by 32 places"},
	{"direct1x2x4", "convolution, one channel"},
	{"weight6x1x2", "gradient of filters, 6 taps by 16 channels"},
	{"weight4x3x1", "gradient of filters, 12 taps by 8 channels"},
}

func run(tests, listings, suffix string) error {
	if err := os.MkdirAll(listings, 0o755); err != nil {
		return err
	}
	best, err := rates(tests, listings, peak, suffix)
	if err != nil {
		return err
	}
	fmt.Println("| kernel | computes | " + strings.Join(machines, " | ") + " |")
	fmt.Println("| --- | --- |" + strings.Repeat(" ---: |", len(machines)))
	for _, k := range kernels {
		all, err := rates(tests, listings, k.name, suffix)
		if err != nil {
			return err
		}
		fmt.Printf("| `%s` | %s |", k.name, k.what)
		for i, rate := range all {
			fmt.Printf(" %.0f %% |", 100*rate/best[i])
		}
		fmt.Println()
	}
	return nil
}

// rates returns how many multiply-adds the inner loop of a kernel does per cycle, on each
// machine, and writes the loop to a file.
func rates(tests, listings, kernel, suffix string) ([]float64, error) {
	loop, err := innerLoop(tests, kernel, suffix)
	if err != nil {
		return nil, err
	}
	file := filepath.Join(listings, kernel+".s")
	if err := os.WriteFile(file, []byte(strings.Join(loop, "\n")+"\n"), 0o644); err != nil {
		return nil, err
	}
	var all []float64
	for _, m := range machines {
		cycles, err := cyclesOf(file, m, suffix)
		if err != nil {
			return nil, err
		}
		all = append(all, float64(products(loop))/cycles)
	}
	return all, nil
}

// instruction matches a line of a disassembly: the address and the instruction.
var instruction = regexp.MustCompile(`(?m)^\s*([0-9a-f]+):\s+(\S.*)$`)

// branch matches a branch and the address it goes to.
var branch = regexp.MustCompile(`^(?:b|b\.\w+|cbn?z\s+\w+,|tbn?z\s+\w+, #\w+,)\s+(?:0x)?([0-9a-f]+)\b`)

// innerLoop returns the inner loop of a kernel.
func innerLoop(tests, kernel, suffix string) ([]string, error) {
	symbol := "github.com/lockstep-ml/lockstep/pkg/tensor." + kernel + "_neon.abi0"
	text, err := output("llvm-objdump"+suffix, "-d", "--no-show-raw-insn", "--disassemble-symbols="+symbol, tests)
	if err != nil {
		return nil, err
	}
	loop := busiestLoop(text)
	if loop == nil {
		return nil, fmt.Errorf("%s has no kernel %s with a loop of multiply-adds", tests, kernel)
	}
	return loop, nil
}

// busiestLoop returns the instructions of the loop in a disassembly that has the most
// multiply-adds and no branch inside. It leaves out the branch at the end, which costs nothing
// when it is predicted.
func busiestLoop(text string) []string {
	var lines, best []string
	at := map[string]int{}
	for _, m := range instruction.FindAllStringSubmatch(text, -1) {
		at[m[1]] = len(lines)
		lines = append(lines, strings.TrimSpace(m[2]))
	}
	begin := 0 // after the last branch
	for end, line := range lines {
		m := branch.FindStringSubmatch(line)
		if m == nil {
			continue
		}
		if target, ok := at[m[1]]; ok && begin <= target && target < end && products(lines[target:end]) > products(best) {
			best = lines[target:end]
		}
		begin = end + 1
	}
	return best
}

// products counts the multiply-adds of four float32.
func products(loop []string) int {
	n := 0
	for _, line := range loop {
		n += strings.Count(line, "fmla")
	}
	return n
}

// total matches what llvm-mca says of the whole simulation.
var total = regexp.MustCompile(`Total Cycles:\s+(\d+)`)

// cyclesOf returns the cycles that a machine needs for one iteration of a loop.
func cyclesOf(file, machine, suffix string) (float64, error) {
	const iterations = 1000
	text, err := output("llvm-mca"+suffix, "-mtriple=aarch64", "-mcpu="+machine, "-iterations="+strconv.Itoa(iterations), file)
	if err != nil {
		return 0, err
	}
	m := total.FindStringSubmatch(text)
	if m == nil {
		return 0, fmt.Errorf("llvm-mca gives no cycles for %s", file)
	}
	n, err := strconv.Atoi(m[1])
	return float64(n) / iterations, err
}

// output runs a program.
func output(name string, args ...string) (string, error) {
	var problem bytes.Buffer
	c := exec.Command(name, args...)
	c.Stderr = &problem
	out, err := c.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", name, err, problem.Bytes())
	}
	return string(out), nil
}
