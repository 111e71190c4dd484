// Package fused has one sum that the compiler fuses on arm64, and the two ways to
// prevent or to ask for it.
package fused

import "math"

func fuses(x, y, z float64) float64 { return x*y + z }

func roundsTwice(x, y, z float64) float64 { return float64(x*y) + z }

func roundsOnceEverywhere(x, y, z float64) float64 { return math.FMA(x, y, z) }
