/* Sums the ranks, counted from 1. An argument makes the last rank "abort" or "leave" instead, and
 * "shared" also prints how many ranks share memory with the first. */
#include <mpi.h>
#include <stdio.h>
#include <string.h>

int main(int argc, char **argv) {
    const char *mode = argc > 1 ? argv[1] : "";
    int rank, size, sum;
    MPI_Init(&argc, &argv);
    MPI_Comm_rank(MPI_COMM_WORLD, &rank);
    MPI_Comm_size(MPI_COMM_WORLD, &size);
    if (++rank == size && !strcmp(mode, "abort")) {
        MPI_Abort(MPI_COMM_WORLD, 5);
    }
    if (rank == size && !strcmp(mode, "leave")) {
        return 0;
    }
    MPI_Allreduce(&rank, &sum, 1, MPI_INT, MPI_SUM, MPI_COMM_WORLD);
    if (rank == 1) {
        printf("%d ranks: %d\n", size, sum);
    }
    if (!strcmp(mode, "shared")) {
        MPI_Comm machine;
        MPI_Comm_split_type(MPI_COMM_WORLD, MPI_COMM_TYPE_SHARED, 0, MPI_INFO_NULL, &machine);
        MPI_Comm_size(machine, &size);
        if (rank == 1) {
            printf("%d share memory\n", size);
        }
    }
    return MPI_Finalize();
}
