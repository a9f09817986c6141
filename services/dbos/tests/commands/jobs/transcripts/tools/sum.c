/* Sums the ranks, counted from 1. With an argument, the last rank fails instead. */
#include <mpi.h>
#include <stdio.h>

int main(int argc, char **argv) {
    int rank, size, sum;
    MPI_Init(&argc, &argv);
    MPI_Comm_rank(MPI_COMM_WORLD, &rank);
    MPI_Comm_size(MPI_COMM_WORLD, &size);
    if (++rank == size && argc > 1) {
        MPI_Abort(MPI_COMM_WORLD, 5);
    }
    MPI_Allreduce(&rank, &sum, 1, MPI_INT, MPI_SUM, MPI_COMM_WORLD);
    if (rank == 1) {
        printf("%d ranks: %d\n", size, sum);
    }
    return MPI_Finalize();
}
