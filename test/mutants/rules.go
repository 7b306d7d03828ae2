package main

import "slices"

// Each mutant disables one rule. A number in brackets is that of an attack: see
// attack-NUMBER-….txt in cluster/testdata.
var mutants = slices.Concat(ownerMutants, logMutants, electionMutants, lineageMutants, nodesMutants, votesMutants,
	fencingMutants, operationsMutants, placementMutants, ordersMutants, dataMutants, storageMutants, selfFencingMutants, pastMutants,
	regroupMutants, hungStorageMutants)
