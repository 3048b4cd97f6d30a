package notify

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/google/uuid"

	"jetmesh/internal/engine"
	"jetmesh/internal/natsx/kv"
	"jetmesh/mesh"
)

// ErrNotFound means that the rule does not exist.
var ErrNotFound = errors.New("notify: there is no such rule")

// maxRules bounds the number of rules that each failure is matched against.
const maxRules = 100

const ruleKey = "rule."

// Rules stores the rules in the KV bucket mesh-rules, one document each. Its methods are safe for concurrent use.
// Changes are compare-and-set: of two concurrent changes, one gets [mesh.ErrConflict].
type Rules struct {
	bucket engine.Documents
	set    *kv.Set
}

// NewRules returns the rule store of a mesh. The mesh's connection needs the admin role.
func NewRules(m *mesh.Mesh) Rules {
	return Rules{engine.Documents{Mesh: m, Bucket: m.Names.RulesBucket()}, kv.OpenSet(m.JetStream(), m.Names.RulesBucket(), ruleKey+"*")}
}

// List reads all rules, the oldest first.
func (s Rules) List(ctx context.Context) ([]Rule, error) {
	list := []Rule{}
	err := s.bucket.All(ctx, ruleKey+"*", func(key string, data []byte, revision uint64) {
		if r, ok := decodeRule(key, data, revision); ok {
			list = append(list, r)
		}
	})
	slices.SortFunc(list, compareByCreation)
	return list, err
}

func compareByCreation(a, b Rule) int {
	if n := a.CreatedAt.Compare(b.CreatedAt); n != 0 {
		return n
	}
	return strings.Compare(a.ID, b.ID)
}

func decodeRule(key string, data []byte, revision uint64) (Rule, bool) {
	r := Rule{Revision: revision}
	return r, json.Unmarshal(data, &r) == nil && ruleKey+r.ID == key
}

// Get reads a rule, or returns [ErrNotFound].
func (s Rules) Get(ctx context.Context, id string) (Rule, error) {
	if _, err := uuid.Parse(id); err != nil {
		return Rule{}, fmt.Errorf("%w: %.80q", ErrNotFound, id) // an invalid id might not be a valid bucket key either
	}
	data, revision, found, err := s.bucket.Get(ctx, ruleKey+id)
	if err != nil {
		return Rule{}, err
	}
	r, ok := decodeRule(ruleKey+id, data, revision)
	if !found || !ok {
		return Rule{}, fmt.Errorf("%w: %s", ErrNotFound, id)
	}
	return r, nil
}

// Create stores a new rule and assigns its id. It reports invalid fields as joined [mesh.FieldError]s. A mesh can have
// at most 100 rules.
func (s Rules) Create(ctx context.Context, r Rule, by string) (Rule, error) {
	if err := r.normalize(); err != nil {
		return Rule{}, err
	}
	id, err := uuid.NewV7()
	if err != nil {
		return Rule{}, fmt.Errorf("notify: make an id: %w", err)
	}
	r.ID = id.String()
	r.CreatedAt = s.bucket.Mesh.Now().UTC()
	r.UpdatedAt = r.CreatedAt
	r.UpdatedBy = by
	r.Revision, err = s.set.Add(ctx, ruleKey+r.ID, func() ([]byte, error) {
		all, err := s.List(ctx)
		if err != nil {
			return nil, err
		}
		if len(all) >= maxRules {
			return nil, &mesh.FieldError{Field: "name", Reason: fmt.Sprintf("cannot be added as rule %d: the limit is %d, remove one", len(all)+1, maxRules)}
		}
		return json.Marshal(r)
	})
	if err != nil {
		return Rule{}, err
	}
	return r, nil
}

// Update replaces the rule with r's id if its revision matches; revision 0 matches any. A webhook target in the masked
// form of [Receiver.Shown] keeps its stored value, unless it could mean several.
func (s Rules) Update(ctx context.Context, r Rule, by string) (Rule, error) {
	old, err := s.Get(ctx, r.ID)
	if err != nil {
		return Rule{}, err
	}
	if r.Revision != 0 && r.Revision != old.Revision {
		return Rule{}, mesh.ErrConflict
	}
	if err := r.restoreMasked(old.Receivers); err != nil {
		return Rule{}, err
	}
	if err := r.normalize(); err != nil {
		return Rule{}, err
	}
	r.CreatedAt = old.CreatedAt
	r.UpdatedAt = s.bucket.Mesh.Now().UTC()
	r.UpdatedBy = by
	return s.put(ctx, r, old.Revision)
}

// Remove deletes and returns a rule if its revision matches; revision 0 matches any. The rule's unsent notices are
// dropped.
func (s Rules) Remove(ctx context.Context, id string, revision uint64) (Rule, error) {
	old, err := s.Get(ctx, id)
	if err != nil {
		return Rule{}, err
	}
	if revision != 0 && revision != old.Revision {
		return Rule{}, mesh.ErrConflict
	}
	_, err = s.bucket.Put(ctx, ruleKey+id, nil, old.Revision, 0)
	return old, err
}

func (s Rules) put(ctx context.Context, r Rule, revision uint64) (Rule, error) {
	data, err := json.Marshal(r)
	if err != nil {
		return Rule{}, fmt.Errorf("notify: encode rule: %w", err)
	}
	if r.Revision, err = s.bucket.Put(ctx, ruleKey+r.ID, data, revision, 0); err != nil {
		return Rule{}, err
	}
	return r, nil
}
