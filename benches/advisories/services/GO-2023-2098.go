package main

import (
	"math/big"
	"reflect"
	"runtime"
	"strings"

	"github.com/consensys/gnark-crypto/ecc"
	"github.com/consensys/gnark/constraint"
	"github.com/consensys/gnark/frontend"
	"github.com/consensys/gnark/frontend/cs/r1cs"
	"github.com/consensys/gnark/frontend/cs/scs"
)

// A circuit states that A > B, in one of two ways.
type circuit struct {
	A, B  frontend.Variable
	bound bool
}

func (c *circuit) Define(api frontend.API) error {
	if c.bound {
		api.AssertIsLessOrEqual(api.Add(c.B, 1), c.A)
	} else {
		api.AssertIsEqual(api.Cmp(c.A, c.B), 1)
	}
	return nil
}

var field = ecc.BN254.ScalarField()
var systems = []constraint.ConstraintSystem{
	must(frontend.Compile(field, r1cs.NewBuilder, &circuit{})), must(frontend.Compile(field, r1cs.NewBuilder, &circuit{bound: true})),
	must(frontend.Compile(field, scs.NewBuilder, &circuit{})), must(frontend.Compile(field, scs.NewBuilder, &circuit{bound: true})),
}

// A dishonest prover decomposes 3 as 3 plus the modulus.
func lie(modulus *big.Int, inputs, bits []*big.Int) error {
	value := inputs[0]
	if value.Cmp(big.NewInt(3)) == 0 {
		value = new(big.Int).Add(value, modulus)
	}
	for i := range bits {
		bits[i].SetUint64(uint64(value.Bit(i)))
	}
	return nil
}

// The solver's options have another type in each version, but the same field for hints.
func solves[W any, O ~func(*C) error, C any](solve func(W, ...O) error, witness W) bool {
	return solve(witness, func(config *C) error {
		hints := reflect.ValueOf(config).Elem().FieldByName("HintFunctions")
		for id, hint := range hints.Seq2() {
			if strings.HasSuffix(strings.ToLower(runtime.FuncForPC(hint.Pointer()).Name()), ".nbits") {
				hints.SetMapIndex(id, reflect.ValueOf(lie))
			}
		}
		return nil
	}) == nil
}

func proves(system, a int) bool {
	return solves(systems[system].IsSolved, must(frontend.NewWitness(&circuit{A: a, B: 10}, field)))
}

func use() any {
	return []bool{proves(0, 20), proves(1, 20), proves(2, 20), proves(3, 20), proves(0, 4), proves(3, 4)}
}

var probes = attacks{
	"r1cs-compare": func() bool { return proves(0, 3) },
	"r1cs-bound":   func() bool { return proves(1, 3) },
	"scs-compare":  func() bool { return proves(2, 3) },
	"scs-bound":    func() bool { return proves(3, 3) },
}
