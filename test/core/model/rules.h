// What the models share.

// RULE(name) is true, except in the search that removes this rule. That takes the rule's number from the environment,
// so that one verifier serves for all. Spin cannot replay C code, so for a replay the rule is named with -DWITHOUT.
byte without
#define RULE(name) (without != name)
#ifdef WITHOUT
#define removeRule() without = WITHOUT
#else
#define removeRule() c_code { now.without = getenv("WITHOUT") ? atoi(getenv("WITHOUT")) : 0; }
#endif

// check asserts a condition under the name of a property, which spin then reports.
#define check(property, condition) property = (condition); assert(property)

#define min(a, b)       ((a) < (b) -> (a) : (b))
#define max(a, b)       ((a) > (b) -> (a) : (b))
#define median(a, b, c) max(min(a, b), min(max(a, b), c))

// step does an action at once if its condition holds. It prints the member m and the action
// when a counterexample is replayed. Every "if" in an action must have exactly one way.
#define step(condition, action) d_step { condition -> printf("%d: ", m); printf(#action); printf("\n"); action; skip }

// The two members that are not m.
#define NEXT ((m + 1) % 3)
#define LAST ((m + 2) % 3)
