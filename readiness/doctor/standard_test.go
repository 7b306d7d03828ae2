package doctor_test

import _ "haven/agents/standard" // registers the agents' syntax
