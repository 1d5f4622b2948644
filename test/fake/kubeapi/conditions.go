package kubeapi

import (
	"fmt"
	"sync"

	"cel.dev/cel-go/cel"
	admissionv1 "k8s.io/api/admissionregistration/v1"
)

// request is what admission knows of a write.
type request struct {
	key
	op          admissionv1.OperationType
	user        Object
	object, old Object
}

var conditionEnv = sync.OnceValues(func() (*cel.Env, error) {
	return cel.NewEnv(cel.Variable("request", cel.DynType), cel.Variable("object", cel.DynType), cel.Variable("oldObject", cel.DynType), cel.OptionalTypes())
})

// spares reports whether a match condition is false for the request. One that cannot be evaluated leaves
// the request to the webhook's failure policy, as in the API server.
func (r request) spares(c admissionv1.MatchCondition) bool {
	matches, err := r.evaluate(c.Expression)
	return err == nil && !matches
}

func (r request) evaluate(expression string) (bool, error) {
	env, err := conditionEnv()
	if err != nil {
		return false, err
	}
	tree, issues := env.Compile(expression)
	if issues.Err() != nil {
		return false, issues.Err()
	}
	program, err := env.Program(tree)
	if err != nil {
		return false, err
	}
	asked := Object{"operation": string(r.op), "name": r.name, "resource": Object{"resource": r.resource}, "userInfo": r.user}
	if r.namespace != "" {
		asked["namespace"] = r.namespace
	}
	value, _, err := program.Eval(Object{"request": asked, "object": r.object, "oldObject": r.old})
	if err != nil {
		return false, err
	}
	matches, is := value.Value().(bool)
	if !is {
		return false, fmt.Errorf("%s is no condition", expression)
	}
	return matches, nil
}
